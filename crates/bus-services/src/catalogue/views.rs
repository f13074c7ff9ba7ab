//! The JSON form of catalogue entries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use plerion_evento_wire::{Discovery, cbor};
use serde::ser::Error;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;

use super::merge::Merge;
use super::service::Service;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ServiceView<D = Value> {
    bundle_id: String,
    owner: Option<String>,
    announced_at_ms: Option<u64>,
    pinned: bool,
    instances: BTreeSet<String>,
    /// The type of each component, by name.
    components: BTreeMap<String, String>,
    #[serde(flatten)]
    description: D,
}

/// A discovery, serialized with its wire names.
pub(crate) struct Description(Arc<Discovery>);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ConsumerView {
    pub(crate) consumer_id: String,
    bundle_id: String,
    component_name: String,
    pub(crate) component_type: String,
    pub(crate) instances: BTreeSet<String>,
}

impl ServiceView<Description> {
    pub(super) fn new(bundle_id: &str, service: &Service) -> Self {
        let (owner, discovery) = service.owner();
        let consumers = service.instances.values().flat_map(|instance| instance.consumers());
        let components = consumers
            .map(|consumer| (consumer.component_name, consumer.component_type))
            .chain(discovery.handlers.iter().map(|handler| (&*handler.component_name, &*handler.component_type)));
        Self {
            bundle_id: bundle_id.to_owned(),
            owner: owner.map(|(id, _)| id.to_owned()),
            announced_at_ms: owner.map(|(_, time)| time),
            pinned: service.is_pinned,
            instances: service.instances.keys().map(ToString::to_string).collect(),
            components: components.map(|(name, kind)| (name.to_owned(), kind.to_owned())).collect(),
            description: Description(Arc::clone(discovery)),
        }
    }
}

impl ConsumerView {
    pub(super) fn all(bundle_id: &str, service: &Service) -> Vec<Self> {
        let mut views = BTreeMap::new();
        for (instance_id, instance) in &service.instances {
            for consumer in instance.consumers() {
                let view = views.entry(consumer.id).or_insert_with(|| Self {
                    consumer_id: consumer.id.to_owned(),
                    bundle_id: bundle_id.to_owned(),
                    component_name: consumer.component_name.to_owned(),
                    component_type: consumer.component_type.to_owned(),
                    instances: BTreeSet::new(),
                });
                view.instances.insert(instance_id.to_string());
            }
        }
        views.into_values().collect()
    }
}

impl Merge for ServiceView {
    type Key = String;

    fn key(&self) -> Self::Key {
        self.bundle_id.clone()
    }

    fn merge(&mut self, mut other: Self) {
        if (other.announced_at_ms, &other.owner) > (self.announced_at_ms, &self.owner) {
            std::mem::swap(self, &mut other);
        }
        self.pinned |= other.pinned;
        self.instances.append(&mut other.instances);
        // A pinned entry without instances may describe a version that is long gone.
        for (name, kind) in other.components.into_iter().filter(|_| other.owner.is_some()) {
            self.components.entry(name).or_insert(kind);
        }
    }
}

impl Merge for ConsumerView {
    type Key = (String, String);

    fn key(&self) -> Self::Key {
        (self.bundle_id.clone(), self.consumer_id.clone())
    }

    fn merge(&mut self, mut other: Self) {
        self.instances.append(&mut other.instances);
    }
}

impl Serialize for Description {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut description = cbor::to_json(&self.0.encode()).map_err(S::Error::custom)?;
        // Reports are parsed into a `Value`, which fails on these keys and would take every service's view with it.
        if let Some(Value::Object(payloads)) = description.get_mut("payloadInfo") {
            payloads.retain(|name, _| !name.starts_with("$serde_json::private::"));
        }
        description.serialize(serializer)
    }
}
