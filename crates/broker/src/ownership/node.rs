//! This broker as the load balancer sees it.

use std::sync::{Arc, Weak};

use bytes::BytesMut;
use futures::future::BoxFuture;
use plerion_balance::sampling::{LoadSource, Reading};
use plerion_balance::{LoadMessage, Node};
use plerion_managed_log::OpenMode;
use plerion_placement::load::LocalBrokerData;
use plerion_placement::{BrokerId, BundleName};
use plerion_resources::names::TopicName;
use plerion_wire::{payload, proto};

use super::relay::Question;
use crate::core::Core;
use crate::failure::Failure;
use crate::handle::Handle;

/// Weak, because the core holds the balancer.
pub(super) struct BrokerNode(pub(super) Weak<Core>);

impl Node for BrokerNode {
    fn describe(&self) -> LocalBrokerData {
        self.0.upgrade().map(|core| core.described()).unwrap_or_default()
    }

    fn request(&self, broker: BrokerId, request: Vec<u8>) -> BoxFuture<'_, Option<Vec<u8>>> {
        Box::pin(async move {
            let core = self.0.upgrade()?;
            let cluster = core.cluster.get()?;
            if broker == cluster.me {
                return Some(cluster.balancer.serve(&request).await);
            }
            let response = cluster.question(&broker, Question::Balance(request.into())).await.ok()?;
            (response.status == 200).then_some(response.body)
        })
    }

    fn publish(&self, message: LoadMessage) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let core = self.0.upgrade().ok_or("the broker has stopped")?;
            publish(core, message).await.map_err(|failure| failure.message)
        })
    }

    fn bundles<'a>(&'a self, namespace: &'a str) -> BoxFuture<'a, Option<Vec<BundleName>>> {
        Box::pin(async move {
            match self.0.upgrade()?.namespaces.bundles(&namespace.parse().ok()?).await {
                Ok(bundles) => Some(bundles.iter().map(crate::BundleName::unit).collect()),
                Err(failure) => failure.is_absence().then(Vec::new),
            }
        })
    }
}

impl LoadSource for BrokerNode {
    fn read(&self) -> BoxFuture<'_, Option<Reading>> {
        Box::pin(async move { Handle::new(self.0.upgrade()?).read_counters().await.ok() })
    }
}

async fn publish(core: Arc<Core>, message: LoadMessage) -> Result<(), Failure> {
    if !core.settings.current().topics.non_persistent {
        return Ok(());
    }
    let name: TopicName = message.topic.parse()?;
    let metadata = proto::MessageMetadata {
        producer_name: message.broker.to_string(),
        publish_time: core.clock.wall_ms(),
        partition_key: Some(message.broker.into()),
        null_value: message.value.is_none().then_some(true),
        ..Default::default()
    };
    let mut entry = BytesMut::new();
    payload::put(&metadata, &message.value.unwrap_or_default(), &mut entry);
    let home = core.home_of_bundle(&core.namespaces.bundle_of(&name).await?);
    let handle = Handle::new(core);
    handle
        .on(home, async move |shard| {
            shard.topic(&name, OpenMode::Create).await.map(|topic| topic.broadcast_own(&entry))
        })
        .await?
}
