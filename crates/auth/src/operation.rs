//! What clients want to do.

use std::sync::Arc;

use plerion_resources::names::{NamespaceName, TopicName};

/// Who a client is, as its authentication says; `None` where nothing was asked of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Role(pub Option<Arc<str>>);

/// What a client wants to do. Every command and every REST verb names one of these before anything else happens.
#[derive(Clone, Copy, Debug)]
pub enum Operation<'a> {
    /// Find a topic's owner.
    Lookup(&'a TopicName),
    /// Find how many partitions a topic has.
    Partitions(&'a TopicName),
    /// Publish to a topic.
    Produce(&'a TopicName),
    /// Consume from a topic under a subscription. An empty subscription name stands for reading without one.
    Consume(&'a TopicName, &'a str),
    /// List a namespace's topics.
    ListTopics(&'a NamespaceName),
    /// Read or register a topic's schemas.
    Schema(&'a TopicName),
    /// Manage a topic: create, delete, unload, inspect, change its policies.
    ManageTopic(&'a TopicName),
    /// Manage a namespace and its policies.
    ManageNamespace(&'a NamespaceName),
    /// List a tenant's namespaces.
    ListNamespaces(&'a str),
    /// Manage a tenant.
    ManageTenant(&'a str),
    /// Manage or inspect the cluster and its brokers.
    ManageCluster,
}

impl Operation<'_> {
    /// What a refused client is told, in Pulsar's words, which some clients look for.
    pub fn refusal(&self) -> &'static str {
        match self {
            Self::Lookup(_) => "Client is not authorized to Lookup",
            Self::Partitions(_) => "Client is not authorized to Get Partition Metadata",
            Self::Produce(_) => "Client is not authorized to Produce",
            Self::Consume(..) => "Client is not authorized to subscribe",
            Self::ListTopics(_) => "Client is not authorized to list topics",
            Self::Schema(_) => "Client is not authorized to access schemas",
            Self::ManageTopic(_)
            | Self::ManageNamespace(_)
            | Self::ListNamespaces(_)
            | Self::ManageTenant(_)
            | Self::ManageCluster => "Client is not authorized to administer this resource",
        }
    }

    /// Returns the topic that the operation applies to.
    pub fn topic(&self) -> Option<&TopicName> {
        match self {
            Self::Lookup(topic)
            | Self::Partitions(topic)
            | Self::Produce(topic)
            | Self::Consume(topic, _)
            | Self::Schema(topic)
            | Self::ManageTopic(topic) => Some(topic),
            Self::ListTopics(_)
            | Self::ManageNamespace(_)
            | Self::ListNamespaces(_)
            | Self::ManageTenant(_)
            | Self::ManageCluster => None,
        }
    }

    /// The namespace it is done in.
    pub fn namespace(&self) -> Option<&NamespaceName> {
        match self {
            Self::ListTopics(namespace) | Self::ManageNamespace(namespace) => Some(namespace),
            other => other.topic().map(TopicName::namespace),
        }
    }

    /// The tenant it is done in.
    pub fn tenant(&self) -> Option<&str> {
        match self {
            Self::ListNamespaces(tenant) | Self::ManageTenant(tenant) => Some(tenant),
            other => other.namespace().map(NamespaceName::tenant),
        }
    }
}
