//! Producers that follow their topics from broker to broker.

use std::cell::Cell;
use std::time::Duration;

use futures::future::join_all;
use plerion_test_client::{Client, Error, Outgoing, Type};
use plerion_wire::proto::CommandProducer;
use plerion_wire::proto::command_subscribe::SubType;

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
