//! A producer that resends unconfirmed messages after reconnecting.

use bytes::{Bytes, BytesMut};
use plerion_clock::{SharedClock, SystemClock};
use plerion_resources::names::TopicName;
use plerion_wire::payload;
use plerion_wire::proto::base_command::Type;
use plerion_wire::proto::{BaseCommand, CommandProducer, CommandSend, MessageMetadata};

use super::connection::{Connection, command};
use super::error::Retries;
use super::{Dialer, Error};

const MAX_IN_FLIGHT: usize = 500;

/// A producer on one topic or partition. It connects on first use.
pub(crate) struct Producer<'a> {
    dialer: &'a Dialer,
    topic: TopicName,
    clock: SharedClock,
    connection: Option<Connection>,
    /// The number of connection attempts; a higher epoch replaces the producer's earlier connection.
    epoch: u64,
    /// The metadata of the oldest unconfirmed message. The producer name is empty until the broker assigns one.
    next: MessageMetadata,
}

impl<'a> Producer<'a> {
    /// Creates a producer whose messages have the key and properties of `template`.
    pub(crate) fn new(dialer: &'a Dialer, topic: TopicName, template: MessageMetadata) -> Self {
        Self { dialer, topic, clock: SystemClock::shared(), connection: None, epoch: 0, next: template }
    }

    /// Publishes `payloads` in order and waits until the broker has confirmed them all.
    pub(crate) async fn send(&mut self, payloads: &[Bytes]) -> Result<(), Error> {
        for mut unconfirmed in payloads.chunks(MAX_IN_FLIGHT) {
            let mut retries = Retries::default();
            while let Err(error) = self.attempt(&mut unconfirmed).await {
                retries.after(error).await?;
            }
        }
        Ok(())
    }

    /// Sends `unconfirmed` and shortens it with every receipt. An error drops the connection.
    async fn attempt(&mut self, unconfirmed: &mut &[Bytes]) -> Result<(), Error> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        let mut metadata = MessageMetadata { publish_time: self.clock.wall_ms(), ..self.next.clone() };
        for body in *unconfirmed {
            queue(&mut connection, &metadata, body)?;
            metadata.sequence_id += 1;
        }
        while let [_, rest @ ..] = *unconfirmed {
            let receipt = connection.response(Type::SendReceipt).await?.send_receipt.unwrap_or_default();
            if receipt.sequence_id != self.next.sequence_id {
                return Err(Error::protocol("receipts are out of order"));
            }
            self.next.sequence_id += 1;
            *unconfirmed = rest;
        }
        self.connection = Some(connection);
        Ok(())
    }

    async fn connect(&mut self) -> Result<Connection, Error> {
        let mut connection = self.dialer.connect_to_owner(&self.topic).await?;
        let request = CommandProducer {
            topic: self.topic.to_string(),
            producer_name: Some(self.next.producer_name.clone()).filter(|name| !name.is_empty()),
            user_provided_producer_name: Some(false),
            epoch: Some(self.epoch),
            ..Default::default()
        };
        self.epoch += 1;
        connection.queue(&BaseCommand { producer: Some(request.into()), ..command(Type::Producer) });
        let response = connection.response(Type::ProducerSuccess).await?;
        self.next.producer_name = response.producer_success.unwrap_or_default().producer_name;
        Ok(connection)
    }
}

fn queue(connection: &mut Connection, metadata: &MessageMetadata, body: &[u8]) -> Result<(), Error> {
    let mut message = BytesMut::new();
    payload::put(
        &MessageMetadata { uncompressed_size: body.len().try_into().ok(), ..metadata.clone() },
        body,
        &mut message,
    );
    if message.len() > connection.max_message_size {
        return Err(Error::TooLarge { size: message.len(), limit: connection.max_message_size });
    }
    let send = CommandSend { sequence_id: metadata.sequence_id, ..Default::default() };
    connection.queue_with_payload(&BaseCommand { send: Some(send.into()), ..command(Type::Send) }, &message);
    Ok(())
}
