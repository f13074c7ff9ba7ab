//! The connection registry: the current session of each instance.

use foldhash::{HashMap, HashSet};

use crate::event::{BusEvent, EventBus, Node};
use crate::message::{Name, SessionId};

#[derive(Default)]
pub(super) struct ConnectionRegistry {
    view: HashMap<Name, (Node, SessionId)>,
    enabled: HashSet<Name>,
}

impl ConnectionRegistry {
    /// Registers a node as disabled, and returns the session that it supersedes.
    pub(super) fn register(&mut self, node: Node, token: SessionId, events: &mut EventBus) -> Option<SessionId> {
        let was_enabled = self.enabled.remove(&node.instance_id);
        let superseded = self.view.insert(node.instance_id.clone(), (node.clone(), token)).map(|(node, old)| {
            log_event!(
                warn,
                "connection_superseded",
                node = &*node.instance_id,
                old_token = old.0,
                new_token = token.0
            );
            events.publish(&BusEvent::NodeLeft { node, reason: "superseded" });
            old
        });
        events.publish(&BusEvent::NodeJoined(node));
        self.view_changed(events);
        if was_enabled {
            self.available_view_changed(events);
        }
        superseded
    }

    /// Removes an instance unless another session has superseded `token`.
    pub(super) fn unregister(&mut self, instance: &str, token: SessionId, events: &mut EventBus) -> bool {
        let Some((node, current)) = self.view.get(instance).cloned() else { return false };
        if current != token {
            log_event!(warn, "unregister_token_mismatch", node = instance, expected = token.0, actual = current.0);
            return false;
        }
        self.view.remove(instance);
        self.enabled.remove(instance);
        events.publish(&BusEvent::NodeLeft { node, reason: "transport_disconnected" });
        self.view_changed(events);
        self.available_view_changed(events);
        true
    }

    /// Returns whether the instance is connected and its state changed.
    pub(super) fn set_enabled(&mut self, instance: &str, enabled: bool, events: &mut EventBus) -> bool {
        let Some((node, _)) = self.view.get(instance) else { return false };
        let changed =
            if enabled { self.enabled.insert(node.instance_id.clone()) } else { self.enabled.remove(instance) };
        if changed {
            let event = if enabled { BusEvent::NodeEnabled } else { BusEvent::NodeDisabled };
            events.publish(&event(node.clone()));
            self.available_view_changed(events);
        }
        changed
    }

    fn view_changed(&self, events: &mut EventBus) {
        log_event!(debug, "view_changed", nodes = self.view.len());
        events.publish(&BusEvent::ViewChanged);
    }

    fn available_view_changed(&self, events: &mut EventBus) {
        log_event!(debug, "available_view_changed", nodes = self.enabled.len());
        events.publish(&BusEvent::AvailableViewChanged);
    }

    pub(super) fn lookup(&self, instance: &str) -> Option<&(Node, SessionId)> {
        self.view.get(instance)
    }

    pub(super) fn is_enabled(&self, instance: &str) -> bool {
        self.enabled.contains(instance)
    }

    pub(super) fn available(&self) -> impl Iterator<Item = &Node> {
        self.enabled.iter().filter_map(|instance| self.view.get(instance)).map(|(node, _)| node)
    }

    /// Returns the numbers of connected and of enabled nodes.
    pub(super) fn counts(&self) -> (usize, usize) {
        (self.view.len(), self.enabled.len())
    }
}
