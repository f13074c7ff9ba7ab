//! Whether a broker does its work.

use bytes::BytesMut;
use plerion_managed_log::OpenMode;
use plerion_resources::names::{Domain, NamespaceName, TopicName};
use plerion_wire::{ServerError, payload, proto};

use super::Handle;
use super::subscriptions::entry;
use crate::boxed;
use crate::failure::Failure;

/// The producer's name in the messages of checks.
const PRODUCER: &str = "healthcheck";

/// Whether a topic is there for such checks alone.
pub(crate) fn is_check(name: &TopicName) -> bool {
    name.namespace().is_system_service() && name.local_name().starts_with(PRODUCER)
}

impl Handle {
    /// Publishes a message to a topic of the broker's own and reads it back: the metadata store must answer, the shard
    /// must serve the topic, and the ledger store must take and give entries.
    ///
    /// # Errors
    /// [`Failure`] that says what did not work.
    #[boxed]
    pub async fn check_health(&self) -> Result<(), Failure> {
        // Where there are other brokers, the topic is in a namespace that is this one's by name.
        let own = format!("pulsar/{}", self.broker_id());
        let namespace: NamespaceName = if self.is_member() { &own } else { NamespaceName::SYSTEM }.parse()?;
        let local = format!("{PRODUCER}-{}", self.broker_id());
        let name = TopicName::new(Domain::Persistent, &namespace, &local)?;
        let at = self.core().clock.wall_ms();
        self.at(&name, move |shard, name| async move {
            let mut topic = shard.topic(&name, OpenMode::Create).await?;
            if shard.retire_failed(&topic).await? {
                topic = shard.topic(&name, OpenMode::Create).await?;
            }
            let sent = message(at);
            let position = topic.publish_own(&sent).await?;
            let found = entry(&topic, position).await?;
            // The broker may have noted something of it.
            if !found.entry.ends_with(&sent) {
                let why = format!("the message read from {name} at {position} differs from the one written");
                return Err(Failure::new(ServerError::PersistenceError, why));
            }
            Ok(())
        })
        .await
    }
}

fn message(at: u64) -> BytesMut {
    let metadata = proto::MessageMetadata {
        producer_name: PRODUCER.to_owned(),
        sequence_id: at,
        publish_time: at,
        ..Default::default()
    };
    let mut message = BytesMut::new();
    payload::put(&metadata, PRODUCER.as_bytes(), &mut message);
    message
}
