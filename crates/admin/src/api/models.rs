//! The JSON types of requests and responses, under Pulsar's names. Those of single policies are in `crate::policy`.

use super::Shape::{Any, Bool, Enum, Id, Int32, Int64, List, Map, Number, Object, ScalarOr, Text};
use super::{Field, Shape};

pub(crate) const FORCE: Field = ("force", Bool);
pub(crate) const INCLUDE_SYSTEM: Field = ("includeSystemTopic", Bool);

/// An object whose fields are not described.
pub(crate) const DOCUMENT: Shape = Map(&Any);
pub(crate) const DOCUMENTS: Shape = List(&DOCUMENT);
pub(crate) const NAMES: Shape = List(&Text);
pub(crate) const PROPERTIES: Shape = Map(&Text);

pub(crate) const ACTIONS: Shape = List(&Enum(&["produce", "consume", "functions", "sources", "sinks", "packages"]));
/// Actions by role.
pub(crate) const GRANTS: Shape = Map(&ACTIONS);
pub(crate) const TOPIC_GRANT: Shape =
    Object("TopicPermission", &[("topic", Text), ("role", Text), ("actions", ACTIONS)]);

pub(crate) const CLUSTER: Shape = Object(
    "ClusterData",
    &[
        ("serviceUrl", Text),
        ("serviceUrlTls", Text),
        ("brokerServiceUrl", Text),
        ("brokerServiceUrlTls", Text),
        ("peerClusterNames", NAMES),
        ("authenticationPlugin", Text),
        ("authenticationParameters", Text),
        ("brokerClientTlsEnabled", Bool),
        ("tlsAllowInsecureConnection", Bool),
    ],
);
pub(crate) const FAILURE_DOMAIN: Shape = Object("FailureDomain", &[("brokers", NAMES)]);
const AUTO_FAILOVER: Shape = Object("AutoFailoverPolicyData", &[("policy_type", Text), ("parameters", PROPERTIES)]);
pub(crate) const ISOLATION_POLICY: Shape = Object(
    "NamespaceIsolationData",
    &[
        ("namespaces", NAMES),
        ("primary", NAMES),
        ("secondary", NAMES),
        ("auto_failover_policy", AUTO_FAILOVER),
        ("unload_scope", Enum(&["none", "changed", "all_matching"])),
    ],
);
pub(crate) const BROKER_ISOLATION: Shape = Object(
    "BrokerNamespaceIsolationData",
    &[("brokerName", Text), ("policyName", Text), ("isPrimary", Bool), ("namespaceRegex", NAMES)],
);
pub(crate) const BROKER: Shape = Object("BrokerInfo", &[("brokerId", Text), ("serviceUrl", Text)]);
pub(crate) const RESOURCE_QUOTA: Shape = Object(
    "ResourceQuota",
    &[
        ("msgRateIn", Number),
        ("msgRateOut", Number),
        ("bandwidthIn", Number),
        ("bandwidthOut", Number),
        ("memory", Number),
        ("dynamic", Bool),
    ],
);
pub(crate) const TENANT: Shape = Object("TenantInfo", &[("adminRoles", NAMES), ("allowedClusters", NAMES)]);

pub(crate) const BUNDLES: Shape = Object("BundlesData", &[("boundaries", NAMES), ("numBundles", Int32)]);
const AUTH_POLICIES: Shape = Object(
    "AuthPolicies",
    &[
        ("namespace_auth", GRANTS),
        ("destination_auth", Map(&GRANTS)),
        ("topic_auth", Map(&GRANTS)),
        ("subscription_auth_roles", Map(&NAMES)),
    ],
);
/// The fields that have a policy route are checked by the rule of that route.
pub(crate) const NAMESPACE_POLICIES: Shape = Object(
    "Policies",
    &[
        ("bundles", BUNDLES),
        ("replication_clusters", NAMES),
        ("auth_policies", AUTH_POLICIES),
        ("properties", PROPERTIES),
        ("deleted", Bool),
        ("migrated", Bool),
    ],
);
pub(crate) const HASH_POSITIONS: Shape =
    Object("TopicHashPositions", &[("namespace", Text), ("bundle", Text), ("topicHashPositions", Map(&Int64))]);

pub(crate) const LOOKUP: Shape =
    Object("LookupData", &[("brokerUrl", Text), ("brokerUrlTls", Text), ("httpUrl", Text), ("httpUrlTls", Text)]);
pub(crate) const PARTITIONED_TOPIC: Shape =
    Object("PartitionedTopicMetadata", &[("partitions", Int64), ("properties", PROPERTIES)]);
pub(crate) const PARTITIONS: Shape = ScalarOr(&Int64, &PARTITIONED_TOPIC);
pub(crate) const COMPACTION: Shape = Object(
    "LongRunningProcessStatus",
    &[("status", Enum(&["NOT_RUN", "RUNNING", "SUCCESS", "ERROR"])), ("lastError", Text)],
);
pub(crate) const MESSAGE_ID: Shape = Object(
    "MessageId",
    &[("ledgerId", Id), ("entryId", Id), ("partitionIndex", Int32), ("batchIndex", Int32), ("batchSize", Int32)],
);
const CURSOR: Shape = Object(
    "ResetCursorData",
    &[
        ("ledgerId", Id),
        ("entryId", Id),
        ("partitionIndex", Int64),
        ("batchIndex", Int64),
        ("excluded", Bool),
        ("properties", PROPERTIES),
    ],
);
/// `earliest`, `latest` or a message ID.
pub(crate) const POSITION: Shape = ScalarOr(&Text, &CURSOR);
pub(crate) const BACKLOG_ANALYSIS: Shape = Object(
    "AnalyzeSubscriptionBacklogResult",
    &[("entries", Int64), ("messages", Int64), ("firstMessageId", Text), ("lastMessageId", Text), ("aborted", Bool)],
);

pub(crate) const NEW_SCHEMA: Shape =
    Object("PostSchemaPayload", &[("type", Text), ("schema", Text), ("properties", PROPERTIES)]);
pub(crate) const SCHEMA: Shape = Object(
    "GetSchemaResponse",
    &[("version", Int64), ("type", Text), ("timestamp", Int64), ("data", Text), ("properties", PROPERTIES)],
);
pub(crate) const SCHEMAS: Shape = Object("GetAllVersionsSchemaResponse", &[("getSchemaResponses", List(&SCHEMA))]);
pub(crate) const SCHEMA_VERSION: Shape = Object("LongSchemaVersion", &[("version", Int64)]);
pub(crate) const ADDED_SCHEMA: Shape = Object("PostSchemaResponse", &[("version", SCHEMA_VERSION)]);
pub(crate) const COMPATIBILITY: Shape =
    Object("IsCompatibilityResponse", &[("compatibility", Bool), ("schemaCompatibilityStrategy", Text)]);
