//! Decides per payload type whether a request is intercepted, durable and repeatable.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use foldhash::{HashMap, HashSet};
use plerion_evento_wire::HandlerKind;
use plerion_evento_wire::typed::{DomainCommandMessage, EventoRequest, ServiceCommandMessage, Typed};

use crate::config::{Config, Durability};
use crate::local::LocalHandler;
use crate::message::{Name, Semantics};

/// Beyond this many discovered types, those without a registered node are forgotten.
const MAX_REMEMBERED_TYPES: usize = 100_000;

pub(super) struct Policy {
    pub(super) semantics: Semantics,
    pub(super) durable: bool,
    pub(super) is_local: bool,
    pub(super) memo: Option<Bytes>,
}

struct CommandHandlers {
    aggregate: Arc<dyn LocalHandler>,
    service: Arc<dyn LocalHandler>,
}

pub(crate) struct Policies {
    /// Outlives the nodes, so that interception has no gap while they reconnect.
    discovered: HashMap<Name, HandlerKind>,
    named: HashMap<Name, Arc<dyn LocalHandler>>,
    commands: Option<CommandHandlers>,
    idempotent: BTreeSet<String>,
    durability: Durability,
}

impl Policies {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            discovered: HashMap::default(),
            named: HashMap::default(),
            commands: None,
            idempotent: config.idempotent_types.clone(),
            durability: config.durability,
        }
    }

    pub(crate) fn register_local(&mut self, payload_type: Name, handler: Arc<dyn LocalHandler>) {
        self.named.insert(payload_type, handler);
    }

    pub(crate) fn intercept_commands(&mut self, aggregate: Arc<dyn LocalHandler>, service: Arc<dyn LocalHandler>) {
        self.commands = Some(CommandHandlers { aggregate, service });
    }

    pub(super) fn discover(&mut self, kinds: &[(Name, HandlerKind)], is_registered: impl Fn(&str) -> bool) {
        if self.discovered.len() > MAX_REMEMBERED_TYPES {
            self.discovered.retain(|name, _| is_registered(name));
        }
        // A plain handler replaces the kind that its type had, unless the same node declares that kind too.
        let declared = HashSet::from_iter(kinds.iter().map(|(name, kind)| (&**name, *kind)));
        for (name, kind) in kinds.iter().map(|(name, kind)| (&**name, *kind)) {
            if self.discovered.get(name).is_some_and(|known| !declared.contains(&(name, *known))) {
                self.discovered.remove(name);
            }
            if kind == HandlerKind::Other || self.discovered.insert(name.into(), kind) == Some(kind) {
                continue;
            }
            if kind == HandlerKind::AggregateCommand {
                log_event!(info, "aggregate_command_handler_registered", payloadType = name);
            } else if kind == HandlerKind::ServiceCommand {
                log_event!(info, "service_command_handler_registered", payloadType = name);
            }
        }
    }

    /// A type counts as a query only if `may_have_effect` denies that any of its current handlers treats it otherwise.
    pub(super) fn classify(&self, payload_type: &str, payload: &Bytes, may_have_effect: impl Fn() -> bool) -> Policy {
        if self.named.contains_key(payload_type) {
            return Policy { semantics: Semantics::Uncached, durable: false, is_local: true, memo: None };
        }
        let known = self.discovered.get(payload_type).filter(|kind| **kind != HandlerKind::Query || !may_have_effect());
        let kind = known.copied().unwrap_or_else(|| kind_of_envelope(payload));
        let is_command = matches!(kind, HandlerKind::AggregateCommand | HandlerKind::ServiceCommand);
        let is_local = is_command && self.commands.is_some();
        let semantics = match kind {
            HandlerKind::Query => Semantics::Query,
            HandlerKind::AggregateCommand if is_local => Semantics::Transactional,
            _ if self.idempotent.contains(payload_type) => Semantics::Idempotent,
            _ => Semantics::AtMostOnce,
        };
        let durable = match self.durability {
            Durability::All => kind != HandlerKind::Query,
            Durability::Commands => is_command,
            Durability::Off => false,
        };
        let commands = self.commands.as_ref().filter(|_| kind == HandlerKind::ServiceCommand);
        Policy { semantics, durable, is_local, memo: commands.and_then(|commands| commands.service.memo(payload)) }
    }

    /// Returns the handler of a request that was classified as local.
    pub(super) fn local_handler(&self, payload_type: &str, semantics: Semantics) -> Option<&Arc<dyn LocalHandler>> {
        match semantics {
            Semantics::Uncached => self.named.get(payload_type),
            Semantics::Transactional => Some(&self.commands.as_ref()?.aggregate),
            _ => Some(&self.commands.as_ref()?.service),
        }
    }
}

/// Recognizes a command whose type has not been discovered yet, so that it cannot bypass the event store.
fn kind_of_envelope(payload: &Bytes) -> HandlerKind {
    match EventoRequest::decode(payload).ok().and_then(|envelope| envelope.body) {
        Some(body) if body.is::<DomainCommandMessage>() => HandlerKind::AggregateCommand,
        Some(body) if body.is::<ServiceCommandMessage>() => HandlerKind::ServiceCommand,
        _ => HandlerKind::Other,
    }
}
