//! Which topics a namespace has, and how they are partitioned.

use std::collections::{BTreeMap, BTreeSet};

use plerion_metadata::SharedMetadataStore;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};

use crate::json::null_is_default;
use crate::names::{Domain, NamespaceName, TopicName, url};
use crate::rows::Row;
use crate::{Error, Result, limits};

mod deletion;

pub(crate) const PARTITIONED_ROOT: &str = "/admin/partitioned-topics";
pub(crate) const POLICIES_ROOT: &str = "/admin/topic-policies";
/// Where the rows of topics are: those that say which ledgers a topic has. A topic with a row there exists.
pub const LOGS_ROOT: &str = "/managed-ledgers";
/// Where the rows of bundles are, below it by namespace: those that say where a bundle keeps the state of its topics.
pub const BUNDLES_ROOT: &str = "/plerion/bundles";

/// The most partitions a topic can have, far above any use. Each is a topic by itself, which brokers make and list and
/// every client connects to: without a limit, one number could take all their memory.
pub const MAX_PARTITIONS: u32 = 1 << 16;

/// How a topic is partitioned.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PartitionedTopic {
    /// Number of partitions. More than [`MAX_PARTITIONS`] are read as that many.
    #[serde(deserialize_with = "at_most_the_limit")]
    pub partitions: u32,
    /// Free text by key.
    #[serde(deserialize_with = "null_is_default")]
    pub properties: BTreeMap<String, String>,
    /// Set first when the topic is being deleted.
    pub deleted: bool,
    /// How many partitions have the subscriptions of the topic, while more are being added.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub finished: Option<u32>,
    /// Every other key.
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

/// What is set for one topic, by the names of the admin interface: the JSON values themselves.
pub type TopicPolicies = Map<String, Value>;

/// The topics.
#[derive(Clone)]
pub struct Topics {
    store: SharedMetadataStore,
}

impl Topics {
    pub(crate) fn new(store: SharedMetadataStore) -> Self {
        Self { store }
    }

    /// Whether the topic, or this partition of it, has a log. A topic that is not persistent never has.
    pub async fn has_log(&self, topic: &TopicName) -> Result<bool> {
        Row::new(&self.store, format!("{LOGS_ROOT}/{}", topic.log_name()), format!("topic {topic}")).exists().await
    }

    /// Checks that the topic's name is within the [`limits`] for a new topic, or that the topic already exists.
    pub async fn check_name(&self, topic: &TopicName) -> Result<()> {
        let Err(too_long) = limits::check_new_topic(topic) else { return Ok(()) };
        match self.partitioned(&topic.base()).await? {
            Some(_) if topic.is_partition() => Ok(()),
            Some(found) => limits::check_partition_list(topic, found.partitions),
            None if self.has_log(topic).await? => Ok(()),
            None => Err(too_long.into()),
        }
    }

    /// The topic whose log's row is at `path`.
    pub fn of_log(path: &str) -> Option<TopicName> {
        let mut parts = path.strip_prefix(LOGS_ROOT)?.strip_prefix('/')?.split('/');
        let (tenant, namespace, domain, name) = (parts.next()?, parts.next()?, parts.next()?, parts.next()?);
        let namespace = NamespaceName::new(tenant, namespace).ok()?;
        if parts.next().is_some() { None } else { of_row(&namespace, domain.parse().ok()?, name) }
    }

    /// All topics of a namespace that have a log or are partitions of a partitioned topic, used yet or not; sorted.
    /// System topics are among them, see [`TopicName::is_system`].
    pub async fn list(&self, namespace: &NamespaceName, domain: Domain) -> Result<Vec<TopicName>> {
        let names = self.directory(LOGS_ROOT, namespace, domain).children().await?;
        let mut topics: BTreeSet<_> = names.iter().filter_map(|name| of_row(namespace, domain, name)).collect();
        for (topic, partitioned) in self.list_partitioned(namespace, domain).await? {
            limits::check_partition_list(&topic, partitioned.partitions)?;
            topics.extend(topic.partitions(0..partitioned.partitions));
        }
        Ok(topics.into_iter().collect())
    }

    /// The partitioned topics of a namespace, sorted.
    pub async fn list_partitioned(
        &self,
        namespace: &NamespaceName,
        domain: Domain,
    ) -> Result<BTreeMap<TopicName, PartitionedTopic>> {
        let names = self.directory(PARTITIONED_ROOT, namespace, domain).children().await?;
        let mut topics = BTreeMap::new();
        for topic in names.iter().filter_map(|name| of_row(namespace, domain, name)) {
            // One that is deleted meanwhile is no longer part of the list.
            if let Some(found) = self.partitioned_row(&topic).find().await? {
                topics.insert(topic, found.value);
            }
        }
        Ok(topics)
    }

    /// How the topic is partitioned, if it is. A partition itself never is.
    pub async fn partitioned(&self, topic: &TopicName) -> Result<Option<PartitionedTopic>> {
        Ok(self.partitioned_row(topic).find().await?.map(|found| found.value))
    }

    /// Makes a topic partitioned: [`Error::AlreadyExists`] if it is or if there is a topic of this name. It has 1 to
    /// [`MAX_PARTITIONS`] partitions.
    pub async fn create_partitioned(
        &self,
        topic: &TopicName,
        partitions: u32,
        properties: BTreeMap<String, String>,
    ) -> Result<()> {
        if partitions == 0 {
            return Err(Error::invalid("Number of partitions should be more than 0"));
        }
        refuse_too_many(partitions)?;
        limits::check_new_topic(topic)?;
        limits::check_partition_list(topic, partitions)?;
        limits::check_properties(&properties)?;
        if topic.is_partition() {
            return Err(Error::invalid(format!("Partitioned Topic Name should not contain '-partition-': {topic}")));
        }
        if self.has_log(topic).await? {
            return Err(Error::AlreadyExists { what: format!("topic {topic}") });
        }
        let row = PartitionedTopic { partitions, properties, ..PartitionedTopic::default() };
        self.partitioned_row(topic).create(&row).await
    }

    /// Changes how a topic is partitioned; `change` may run several times. Partitions can only be added, up to
    /// [`MAX_PARTITIONS`].
    pub async fn update_partitioned(
        &self,
        topic: &TopicName,
        mut change: impl FnMut(&mut PartitionedTopic) -> Result<()>,
    ) -> Result<PartitionedTopic> {
        self.partitioned_row(topic)
            .update(|partitioned: &mut PartitionedTopic| {
                let before = partitioned.partitions;
                change(partitioned)?;
                refuse_too_many(partitioned.partitions)?;
                if partitioned.partitions > before {
                    limits::check_partition_list(topic, partitioned.partitions)?;
                }
                if partitioned.partitions < before {
                    return Err(Error::invalid(format!(
                        "Number of partitions must not decrease: {topic} has {before}"
                    )));
                }
                Ok(())
            })
            .await
    }

    /// Marks a partitioned topic as deleted, so that nobody makes its partitions by using them, or takes the mark away.
    pub async fn mark_deleted(&self, topic: &TopicName, deleted: bool) -> Result<PartitionedTopic> {
        let mark = |topic: &mut PartitionedTopic| {
            topic.deleted = deleted;
            topic.other.remove(deletion::CLAIMED_AT);
            Ok(())
        };
        self.update_partitioned(topic, mark).await
    }

    /// Forgets a partitioned topic that is marked as deleted; its partitions' logs are not touched. Succeeds if it is
    /// not there: somebody else has finished this. [`Error::Conflict`] if it lost its mark, and may have got partitions again.
    pub async fn delete_marked(&self, topic: &TopicName) -> Result<()> {
        let row = self.partitioned_row(topic);
        match row.find::<PartitionedTopic>().await? {
            Some(found) if found.value.deleted => row.delete_at(found.version).await,
            Some(_) => Err(Error::Conflict { what: format!("partitioned topic {topic}") }),
            None => Ok(()),
        }
    }

    /// What is set for a topic and its partitions; empty if nothing is.
    pub async fn policies(&self, topic: &TopicName) -> Result<TopicPolicies> {
        Ok(self.policies_row(topic).find().await?.map(|found| found.value).unwrap_or_default())
    }

    /// Changes what is set for a topic and its partitions; `change` may run several times.
    pub async fn update_policies(
        &self,
        topic: &TopicName,
        mut change: impl FnMut(&mut TopicPolicies) -> Result<()>,
    ) -> Result<TopicPolicies> {
        let decide = |current: Option<TopicPolicies>| {
            let mut policies = current.unwrap_or_default();
            change(&mut policies)?;
            Ok(policies)
        };
        self.policies_row(topic).upsert(decide).await
    }

    /// Unsets everything for a topic; succeeds if nothing is set.
    pub async fn delete_policies(&self, topic: &TopicName) -> Result<()> {
        match self.policies_row(topic).delete().await {
            Err(Error::NotFound { .. }) => Ok(()),
            outcome => outcome,
        }
    }

    fn directory(&self, root: &str, namespace: &NamespaceName, domain: Domain) -> Row<'_> {
        Row::new(&self.store, format!("{root}/{namespace}/{domain}"), format!("topics of namespace {namespace}"))
    }

    fn partitioned_row(&self, topic: &TopicName) -> Row<'_> {
        let path = format!("{PARTITIONED_ROOT}/{}", topic.log_name());
        Row::new(&self.store, path, format!("partitioned topic {topic}"))
    }

    fn policies_row(&self, topic: &TopicName) -> Row<'_> {
        let path = format!("{POLICIES_ROOT}/{}", topic.base().log_name());
        Row::new(&self.store, path, format!("policies of topic {topic}"))
    }
}

fn refuse_too_many(partitions: u32) -> Result<()> {
    if partitions > MAX_PARTITIONS {
        return Err(Error::invalid(format!("Number of partitions should be less than or equal to {MAX_PARTITIONS}")));
    }
    Ok(())
}

fn at_most_the_limit<'de, D: Deserializer<'de>>(from: D) -> Result<u32, D::Error> {
    Ok(u32::deserialize(from)?.min(MAX_PARTITIONS))
}

/// The topic of a row's name; a row that names none is not listed.
fn of_row(namespace: &NamespaceName, domain: Domain, name: &str) -> Option<TopicName> {
    TopicName::new(domain, namespace, &url::decode(name).ok()?).ok()
}
