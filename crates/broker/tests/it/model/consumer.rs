//! Consuming and reading, compared with the reference model.

use std::collections::BTreeMap;

use plerion_clock::SystemClock;
use plerion_test_client::{Client, EARLIEST, Error, Incoming, LATEST, Position, Type};
use plerion_wire::proto::command_ack::AckType;
use plerion_wire::proto::command_subscribe::SubType;
use plerion_wire::proto::{CommandSubscribe, MessageIdData};

use super::actor::{Actor, ID, Link, SUBSCRIPTION};
use super::cluster::backoff;
use super::reference::{Message, Table};
use crate::support::subscription;

/// A received publish, with its chunks joined.
pub(super) struct Delivery {
    pub(super) sequence: u64,
    pub(super) ids: Vec<MessageIdData>,
    messages: Vec<Message>,
    is_early: bool,
}

pub(super) struct Consumer {
    pub(super) link: Link,
    command: CommandSubscribe,
    /// First chunks by sequence ID. A resend may have stored several.
    chunks: BTreeMap<u64, Vec<Incoming>>,
}

impl Consumer {
    /// Returns the next delivery, or `None` if the broker has closed the consumer.
    async fn receive(&mut self) -> Result<Option<Delivery>, Error> {
        self.link.call(async |client| client.flow(ID, 8).await).await?;
        loop {
            let frame = self.link.call(async |client| client.receive().await).await?;
            if frame.kind() == Type::CloseConsumer {
                return Ok(None);
            }
            if let Some(delivery) = frame.message().unwrap().and_then(|entry| self.assemble(entry)) {
                return Ok(Some(delivery));
            }
        }
    }

    fn assemble(&mut self, entry: Incoming) -> Option<Delivery> {
        let sequence = entry.metadata.sequence_id;
        if entry.metadata.chunk_id == Some(0) {
            self.chunks.entry(sequence).or_default().push(entry);
            return None;
        }
        let chunks = self.chunks.remove(&sequence).unwrap_or_default();
        let value =
            |body: &[u8]| String::from_utf8([chunks.first().map_or(&[][..], |first| &first.body), body].concat());
        // Compaction leaves a placeholder without a key for each message that it removes from a batch.
        let messages = entry.messages().into_iter().filter_map(|one| Some((one.key?, value(&one.body).unwrap())));
        Some(Delivery {
            sequence,
            messages: messages.collect(),
            ids: chunks.iter().chain([&entry]).map(|chunk| chunk.id.clone()).collect(),
            is_early: entry.metadata.deliver_at_time() > SystemClock::shared().wall_ms().cast_signed(),
        })
    }
}

impl Actor<'_> {
    async fn open(&self, command: CommandSubscribe) -> Consumer {
        let (link, _) = self.attach(|request_id| CommandSubscribe { request_id, ..command.clone() }.into()).await;
        Consumer { link, command, chunks: BTreeMap::new() }
    }

    pub(super) async fn subscribe(&self) -> Consumer {
        self.open(subscription(&self.model.topic, SUBSCRIPTION, self.model.kind, ID)).await
    }

    pub(super) async fn open_reader(&self, start: Position) -> Consumer {
        let name = format!("reader-{}", self.cluster.next_number());
        self.open(CommandSubscribe {
            durable: Some(false),
            start_message_id: Some(start.into()),
            read_compacted: Some(start != LATEST),
            ..subscription(&self.model.topic, &name, SubType::Exclusive, ID)
        })
        .await
    }

    pub(super) async fn reconnect(&self, Consumer { link, command, .. }: Consumer) -> Consumer {
        drop(link);
        self.open(command).await
    }

    pub(super) async fn close(&self, mut consumer: Consumer) {
        self.note("close consumer");
        self.check("close consumer", consumer.link.call(async |client| client.close_consumer(ID).await).await);
    }

    /// Makes a request without first looking whether the broker has closed the consumer; retries until it succeeds.
    pub(super) async fn request<T>(
        &self,
        mut consumer: Consumer,
        what: &str,
        request: impl AsyncFn(&mut Client) -> Result<T, Error>,
    ) -> (Consumer, T) {
        loop {
            self.note(what);
            if let Some(response) = self.check(what, consumer.link.call(&request).await) {
                return (consumer, response);
            }
            backoff().await;
            consumer = self.reconnect(consumer).await;
        }
    }

    async fn next(&self, consumer: &mut Consumer) -> Option<Delivery> {
        self.check("receive", consumer.receive().await).flatten()
    }

    /// Receives exactly the model's backlog. A new message marks its end, so that any surplus shows.
    pub(super) async fn read_backlog(&mut self, mut consumer: Consumer) -> (Consumer, Vec<Delivery>) {
        self.publish_one().await;
        let (model, topic) = (&*self.model, &self.model.topic);
        let (mut expected, mut received) = (model.backlog.clone(), Vec::new());
        while let Some(&first) = expected.keys().next() {
            self.note(format_args!("expecting {:?}", expected.keys()));
            let Some(delivery) = self.next(&mut consumer).await else {
                consumer = self.reconnect(consumer).await;
                (expected, received) = (model.backlog.clone(), Vec::new());
                continue;
            };
            let sequence = delivery.sequence;
            assert_eq!(Some(&delivery.messages), expected.remove(&sequence).as_ref(), "{topic}: message {sequence}");
            if model.is_ordered() {
                assert_eq!(sequence, first, "{topic}: a message was skipped");
            } else {
                assert!(!delivery.is_early, "{topic}: delayed message {sequence} came early");
            }
            received.push(delivery);
        }
        received.sort_by_key(|delivery| delivery.sequence);
        (consumer, received)
    }

    pub(super) async fn verify_backlog(&mut self) -> Vec<Delivery> {
        let (consumer, received) = self.read_backlog(self.subscribe().await).await;
        self.close(consumer).await;
        received
    }

    /// Compares the compacted view with the model's table; returns how many messages it holds, with the end marker.
    pub(super) async fn verify_table(&mut self) -> usize {
        let end = self.publish_one().await.sequence;
        loop {
            let (mut reader, mut table, mut count) = (self.open_reader(EARLIEST).await, Table::default(), 0);
            self.note("reading the table");
            while let Some(delivery) = self.next(&mut reader).await {
                table.apply(&delivery.messages);
                count += delivery.messages.len();
                if delivery.sequence == end {
                    assert_eq!(table, self.model.table, "{}: the compacted view differs", self.model.topic);
                    self.close(reader).await;
                    return count;
                }
            }
            self.close(reader).await;
        }
    }

    /// Checks that a reader that has read nothing yet receives everything from `first` on.
    pub(super) async fn verify_reader(&mut self, mut reader: Consumer, first: u64) {
        let (mut received, mut end) = (BTreeMap::new(), self.publish_one().await.sequence);
        while !received.contains_key(&end) {
            self.note(format_args!("reading up to {end}"));
            if let Some(mut delivery) = self.next(&mut reader).await {
                reader.command.start_message_id = delivery.ids.pop();
                received.insert(delivery.sequence, delivery.messages);
            } else {
                reader = self.reconnect(reader).await;
                end = self.publish_one().await.sequence;
            }
        }
        // A reader's position does not survive a crash, but what it does receive has no gaps.
        let start = *received.keys().next().unwrap();
        assert_eq!(received, self.model.since(start), "{}: the reader's messages differ", self.model.topic);
        if start != first {
            self.deviate(format!("the reader began at message {start} instead of {first}"));
        }
        self.close(reader).await;
    }
}

/// Acknowledges durably. A broker that has closed the consumer without naming a successor ignores the request.
pub(super) async fn ack_and_wait(client: &mut Client, kind: AckType, ids: &[MessageIdData]) -> Result<(), Error> {
    client.ack_with_request(ID, kind, ids).await?;
    loop {
        let command = client.receive().await?.command;
        if let Some(response) = command.ack_response {
            return response.error.map_or(Ok(()), |_| {
                Err(Error::Refused { code: response.error(), message: response.message().into() })
            });
        }
        if command.close_consumer.is_some_and(|close| close.assigned_broker_service_url.is_none()) {
            return Err(Error::Closed);
        }
    }
}
