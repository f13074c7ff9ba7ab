//! Publishing, with the resends of a real client.

use bytes::BufMut;
use plerion_clock::SystemClock;
use plerion_test_client::{Outgoing, Position, Type};
use plerion_wire::proto::{BaseCommand, CommandProducer, CommandSend, ProducerAccessMode, SingleMessageMetadata};
use prost::Message as _;
use rand::Rng;

use super::actor::{Actor, ID, Link};
use super::reference::Message;
use crate::support::producer;

const WRITER: &str = "writer";
const DELAY_MS: u64 = 60;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    Keyed,
    Batched,
    Chunked,
    Delayed,
}

/// A completed publish.
pub(super) struct Receipt {
    pub(super) sequence: u64,
    /// `None` if it was acknowledged as a duplicate.
    pub(super) position: Option<Position>,
}

impl Actor<'_> {
    pub(super) fn producer_command(&self, name: &str, access: ProducerAccessMode) -> impl Fn(u64) -> BaseCommand {
        move |request_id| {
            CommandProducer {
                request_id,
                producer_name: Some(name.into()),
                producer_access_mode: Some(access.into()),
                epoch: Some(self.cluster.next_number()),
                ..producer(&self.model.topic, ID)
            }
            .into()
        }
    }

    pub(super) async fn open_writer(&self) -> Link {
        self.attach(self.producer_command(WRITER, ProducerAccessMode::Shared)).await.0
    }

    pub(super) async fn close_producer(&self, mut link: Link) {
        self.note("close producer");
        self.check("close producer", link.call(async |client| client.close_producer(ID).await).await);
    }

    /// Publishes one message through a producer of its own.
    pub(super) async fn publish_one(&mut self) -> Receipt {
        let mut writer = self.open_writer().await;
        let receipt = self.publish(&mut writer, Shape::Keyed).await;
        self.close_producer(writer).await;
        receipt
    }

    pub(super) async fn publish(&mut self, writer: &mut Link, shape: Shape) -> Receipt {
        let (sequence, is_batch) = (self.cluster.next_number(), shape == Shape::Batched);
        let message = |index| {
            let value =
                if is_batch && self.rng.random_bool(0.2) { String::new() } else { format!("{sequence}.{index}") };
            (format!("k{}", self.rng.random_range(0..12)), value)
        };
        let messages: Vec<_> = (0..if is_batch { 4 } else { 1 }).map(message).collect();
        let mut position = None;
        for entry in entries(shape, sequence, &messages) {
            position = self.send(writer, &entry).await;
        }
        self.model.publish(sequence, messages);
        Receipt { sequence, position }
    }

    async fn send(&self, writer: &mut Link, entry: &Outgoing) -> Option<Position> {
        let (sequence_id, num_messages) = (entry.metadata.sequence_id, entry.metadata.num_messages_in_batch);
        loop {
            self.note(format_args!("send {sequence_id}"));
            let response = writer.call(async |client| {
                let send = CommandSend { producer_id: ID, sequence_id, num_messages, ..Default::default() };
                client.send_message(send, &entry.payload()).await?;
                client.receive().await
            });
            match self.check("send", response.await) {
                Some(frame) if frame.kind() == Type::SendReceipt => {
                    let position = Position::from(&frame.command.send_receipt.unwrap().message_id.unwrap());
                    return self
                        .check("send", if position.ledger == u64::MAX { Err("duplicate") } else { Ok(position) });
                }
                Some(frame) if frame.kind() != Type::CloseProducer => {
                    self.deviate(format!("{:?}", frame.command.send_error))
                }
                _ => {}
            }
            *writer = self.open_writer().await;
        }
    }
}

fn entries(shape: Shape, sequence: u64, messages: &[Message]) -> Vec<Outgoing> {
    let (key, value) = &messages[0];
    let mut entry = Outgoing::new(WRITER, sequence, value.as_bytes()).key(key);
    match shape {
        Shape::Keyed => {}
        Shape::Delayed => {
            entry.metadata.deliver_at_time = Some((SystemClock::shared().wall_ms() + DELAY_MS).cast_signed())
        }
        Shape::Batched => {
            entry.metadata.num_messages_in_batch = Some(messages.len() as i32);
            entry.body = batch(messages);
        }
        Shape::Chunked => {
            (entry.metadata.uuid, entry.metadata.num_chunks_from_msg) = (Some(sequence.to_string()), Some(2));
            let mut last = Outgoing { body: entry.body.split_off(1), metadata: entry.metadata.clone() };
            (entry.metadata.chunk_id, last.metadata.chunk_id) = (Some(0), Some(1));
            return vec![entry, last];
        }
    }
    vec![entry]
}

fn batch(messages: &[Message]) -> Vec<u8> {
    let mut body = Vec::new();
    for (key, value) in messages {
        let single = SingleMessageMetadata {
            partition_key: Some(key.clone()),
            payload_size: value.len() as i32,
            ..Default::default()
        };
        body.put_u32(single.encoded_len() as u32);
        single.encode_raw(&mut body);
        body.put_slice(value.as_bytes());
    }
    body
}
