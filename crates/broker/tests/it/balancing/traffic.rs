//! Producers that follow their topics from broker to broker, and a synthetic load source.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use plerion_balance::sampling::{Counters, KeyReading, LoadSource, Reading};
use plerion_broker::{BundleName, Handle};
use plerion_test_client::{Client, Error, Outgoing, Type};
use plerion_wire::proto::CommandProducer;
use plerion_wire::proto::command_subscribe::SubType;
use tokio::time::Instant;

use super::support::{balancer, namespace};
use crate::support::{World, name, producer, subscription};

const TOPICS: usize = 16;
const PUBLISH_INTERVAL: Duration = Duration::from_millis(40);

pub(super) struct Traffic<'a> {
    members: &'a [World],
    /// The number of receipts of each topic.
    receipts: [Cell<u64>; TOPICS],
    /// How often a producer was rejected, closed or disconnected.
    pub(super) interruptions: Cell<u32>,
}

fn topic(index: usize) -> String {
    format!("persistent://public/default/t{index}")
}

impl<'a> Traffic<'a> {
    pub(super) async fn new(members: &'a [World]) -> Self {
        let traffic = Self { members, receipts: Default::default(), interruptions: Cell::default() };
        for index in 0..TOPICS {
            let mut session = traffic.owner(index).await.session().await;
            session.open_consumer(subscription(&topic(index), "s", SubType::Exclusive, 1)).await;
            session.close_consumer(1).await.unwrap();
        }
        traffic
    }

    /// Publishes to every topic while `work` runs.
    pub(super) async fn during<T>(&self, work: impl Future<Output = T>) -> T {
        let producers = (0..TOPICS).map(async |index| {
            loop {
                let _ = self.publish_until_closed(index).await;
                self.interruptions.update(|count| count + 1);
            }
        });
        tokio::select! {
            done = work => done,
            _ = join_all(producers) => unreachable!("producers never give up"),
        }
    }

    /// Checks that every message with a receipt is stored, in order.
    pub(super) async fn verify(&self) {
        for (index, receipts) in self.receipts.iter().enumerate() {
            let mut session = self.owner(index).await.session().await;
            session.open_consumer(subscription(&topic(index), "s", SubType::Exclusive, 1)).await;
            session.flow(1, 100_000).await.unwrap();
            let mut expected = 0;
            while expected < receipts.get() {
                let number: u64 = session.message().await.text().trim().parse().unwrap();
                assert!(number <= expected, "message {expected} of topic {index} is missing");
                expected = expected.max(number + 1);
            }
        }
    }

    async fn owner(&self, index: usize) -> &World {
        let owner = self.members[0].handle().owner(&name(&topic(index))).await.unwrap();
        self.members.iter().find(|member| member.handle().broker_id() == owner).unwrap()
    }

    async fn publish_until_closed(&self, index: usize) -> Result<(), Error> {
        let mut client = Client::open(self.owner(index).await.port()).await?;
        let request_id = client.next_request();
        client.request(request_id, CommandProducer { request_id, ..producer(&topic(index), 1) }).await?;
        loop {
            let number = self.receipts[index].get();
            client.publish(1, number, &Outgoing::new("it", number, format!("{number:4096}")).payload()).await?;
            if client.receive().await?.kind() != Type::SendReceipt {
                return Ok(());
            }
            self.receipts[index].set(number + 1);
            tokio::time::sleep(PUBLISH_INTERVAL).await;
        }
    }
}

/// A second load source: 64 evenly spread keys of 1 MB/s each, however busy the machine is.
struct Steady(Handle, Instant);

impl LoadSource for Steady {
    fn read(&self) -> BoxFuture<'_, Option<Reading>> {
        Box::pin(async {
            let bundles = self.0.bundles(&namespace()).await.ok()?;
            let bytes_in = self.1.elapsed().as_micros() as u64;
            let counters = Counters { bytes_in, messages_in: bytes_in / 10_000, ..Counters::default() };
            let key = |id: u32| KeyReading { id: id.into(), hash: (id << 26) + 1, counters, ..KeyReading::default() };
            let read = |bundle: &BundleName| {
                (bundle.to_string().into(), (0..64).map(key).filter(|key| bundle.range.contains(key.hash)).collect())
            };
            Some(Reading { bundles: bundles.iter().map(read).collect(), ..Reading::default() })
        })
    }
}

pub(super) fn add_steady_load(member: &World) {
    balancer(member).add_source(Arc::new(Steady(member.handle(), Instant::now())));
}
