//! The JSON form of catalogue entries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use plerion_evento_wire::{Discovery, cbor};
use serde::ser::Error;
use serde::{Serialize, Serializer};

use super::service::Service;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ServiceView {
    bundle_id: String,
    owner: Option<String>,
    pinned: bool,
    instances: Vec<String>,
    /// The type of each component, by name.
    components: BTreeMap<String, String>,
    #[serde(flatten, serialize_with = "with_wire_names")]
    discovery: Arc<Discovery>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ConsumerView {
    pub(crate) consumer_id: String,
    bundle_id: String,
    component_name: String,
    pub(crate) component_type: &'static str,
    pub(crate) instances: BTreeSet<String>,
}

impl ServiceView {
    pub(super) fn new(bundle_id: &str, service: &Service) -> Self {
        let (owner, discovery) = service.owner();
        let consumers = service.instances.values().flat_map(|instance| instance.consumers());
        let components = consumers
            .map(|consumer| (consumer.component_name, consumer.component_type))
            .chain(discovery.handlers.iter().map(|handler| (&*handler.component_name, &*handler.component_type)));
        Self {
            bundle_id: bundle_id.to_owned(),
            owner: owner.map(str::to_owned),
            pinned: service.is_pinned,
            instances: service.instances.keys().map(ToString::to_string).collect(),
            components: components.map(|(name, kind)| (name.to_owned(), kind.to_owned())).collect(),
            discovery: Arc::clone(discovery),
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
                    component_type: consumer.component_type,
                    instances: BTreeSet::new(),
                });
                view.instances.insert(instance_id.to_string());
            }
        }
        views.into_values().collect()
    }
}

fn with_wire_names<S: Serializer>(discovery: &Discovery, serializer: S) -> Result<S::Ok, S::Error> {
    cbor::to_json(&discovery.encode()).map_err(S::Error::custom)?.serialize(serializer)
}
