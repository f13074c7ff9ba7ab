//! Choices among names.

use std::ops::RangeInclusive;

use super::Kind;

/// Declares an enum whose members are written by a fixed name, in any case.
macro_rules! choice {
    ($(#[doc = $about:literal])+ pub enum $choice:ident { $($(#[doc = $doc:literal])+ $member:ident = $name:literal,)+ }) => {
        $(#[doc = $about])+
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $choice { $($(#[doc = $doc])+ $member,)+ }

        impl $choice {
            /// The name as it is written in a configuration and in policies.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$member => $name,)+ }
            }
        }

        impl Kind for $choice {
            type Value = Self;

            fn parse(text: &str, _: Option<&RangeInclusive<i64>>) -> Option<Self> {
                $(if text.eq_ignore_ascii_case($name) { return Some(Self::$member); })+
                None
            }

            fn accepts(_: Option<&RangeInclusive<i64>>) -> String {
                [$($name),+].join(" | ")
            }
        }
    };
}

pub(crate) use choice;

choice! {
    /// Where ledgers are.
    pub enum LedgerStore {
        /// In the broker's data directory.
        Embedded = "embedded",
        /// On bookies.
        BookKeeper = "bookkeeper",
    }
}

choice! {
    /// Where a broker has the table that says which broker serves which bundle, by the name of Pulsar's class for it.
    pub enum ServiceUnitTable {
        /// In the metadata store.
        MetadataStore = "org.apache.pulsar.broker.loadbalance.extensions.channel.ServiceUnitStateMetadataStoreTableViewImpl",
        /// On a topic of the system namespace.
        SystemTopic = "org.apache.pulsar.broker.loadbalance.extensions.channel.ServiceUnitStateTableViewImpl",
    }
}

choice! {
    /// Which way that table is copied so that brokers can change from one to the other.
    pub enum TableSyncer {
        /// Not at all.
        None = "None",
        /// To the topic.
        ToSystemTopic = "MetadataStoreToSystemTopicSyncer",
        /// From the topic.
        ToMetadataStore = "SystemTopicToMetadataStoreSyncer",
    }
}

choice! {
    /// How entries on bookies are protected against damage.
    pub enum Digest {
        /// CRC-32C, 4 bytes.
        Crc32c = "CRC32C",
        /// CRC-32 as zlib computes it, 8 bytes.
        Crc32 = "CRC32",
        /// HMAC-SHA1 keyed with the password, 20 bytes.
        Mac = "MAC",
        /// Nothing.
        Dummy = "DUMMY",
    }
}

choice! {
    /// In what form certificates and keys are stored.
    pub enum CertificateForm {
        /// As text.
        Pem = "PEM",
    }
}

choice! {
    /// A way to say to bookies who a client is, by the name of BookKeeper's class for it.
    pub enum BookieAuthentication {
        /// By name and password, which do not travel.
        Sasl = "org.apache.bookkeeper.sasl.SASLClientProviderFactory",
    }
}

choice! {
    /// A way to say to brokers who a client is, by the name of Pulsar's class for it.
    pub enum AuthenticationProvider {
        /// By a JSON Web Token.
        Token = "org.apache.pulsar.broker.authentication.AuthenticationProviderToken",
        /// By name and password.
        Basic = "org.apache.pulsar.broker.authentication.AuthenticationProviderBasic",
        /// By the certificate of a TLS connection.
        Tls = "org.apache.pulsar.broker.authentication.AuthenticationProviderTls",
    }
}

choice! {
    /// A way in which a broker says to others who it is, by the name of Pulsar's class for it.
    pub enum ClientAuthentication {
        /// It does not.
        Disabled = "org.apache.pulsar.client.impl.auth.AuthenticationDisabled",
        /// By a JSON Web Token.
        Token = "org.apache.pulsar.client.impl.auth.AuthenticationToken",
        /// By name and password.
        Basic = "org.apache.pulsar.client.impl.auth.AuthenticationBasic",
        /// By the certificate it shows.
        Tls = "org.apache.pulsar.client.impl.auth.AuthenticationTls",
    }
}

choice! {
    /// What kind of topic is made when a client names one that is not there.
    pub enum TopicType {
        /// One log.
        NonPartitioned = "non-partitioned",
        /// As many logs as there are partitions.
        Partitioned = "partitioned",
    }
}

choice! {
    /// How consumers share a subscription.
    pub enum SubscriptionType {
        /// One consumer only.
        Exclusive = "Exclusive",
        /// Each message to any one consumer.
        Shared = "Shared",
        /// One consumer at a time, the others stand by.
        Failover = "Failover",
        /// Each key to one consumer.
        KeyShared = "Key_Shared",
    }
}

choice! {
    /// What the broker notes of an entry, by the name of Pulsar's class for it.
    pub enum EntryNote {
        /// When it came.
        Time = "org.apache.pulsar.common.intercept.AppendBrokerTimestampMetadataInterceptor",
        /// How many messages the topic had before the last one of the entry.
        Index = "org.apache.pulsar.common.intercept.AppendIndexMetadataInterceptor",
    }
}

choice! {
    /// What happens when a backlog exceeds its quota.
    pub enum BacklogPolicy {
        /// Producers are held back.
        ProducerRequestHold = "producer_request_hold",
        /// Producers get an error.
        ProducerException = "producer_exception",
        /// The slowest subscriptions lose their oldest messages.
        ConsumerBacklogEviction = "consumer_backlog_eviction",
    }
}

choice! {
    /// When a topic without producers and consumers counts as inactive.
    pub enum InactiveTopicMode {
        /// It has no subscription.
        NoSubscriptions = "delete_when_no_subscriptions",
        /// Its subscriptions have no backlog.
        SubscriptionsCaughtUp = "delete_when_subscriptions_caught_up",
    }
}

choice! {
    /// Which schema may follow which.
    pub enum SchemaStrategy {
        /// None may follow.
        AlwaysIncompatible = "ALWAYS_INCOMPATIBLE",
        /// Any may follow.
        AlwaysCompatible = "ALWAYS_COMPATIBLE",
        /// The new one reads what the last one wrote.
        Backward = "BACKWARD",
        /// The last one reads what the new one writes.
        Forward = "FORWARD",
        /// Both backward and forward.
        Full = "FULL",
        /// The new one reads what any before it wrote.
        BackwardTransitive = "BACKWARD_TRANSITIVE",
        /// Every one before it reads what the new one writes.
        ForwardTransitive = "FORWARD_TRANSITIVE",
        /// Both, with every one before it.
        FullTransitive = "FULL_TRANSITIVE",
    }
}
