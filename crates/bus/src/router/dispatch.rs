//! Hands a claimed request to a node or a local handler, or proposes another destination.

use std::time::Duration;

use bytes::Bytes;
use plerion_evento_wire::Message;

use super::cluster::Pick;
use super::{Action, Outbound, Router};
use crate::call::Target;
use crate::failpoint::{self, Step};
use crate::failure;
use crate::local::{LateResponse, LocalRequest, LocalRun, LocalWork};
use crate::message::{
    Destination, Dispatch, Envelope, Incarnation, Interception, Late, Name, Permit, Route, Semantics, SessionId,
    ToClaims,
};

impl Router {
    pub(super) fn dispatch(&mut self, dispatch: Dispatch) {
        let (id, session) = (dispatch.request.id, dispatch.destination.session);
        if !self.is_clustered() {
            failpoint::reach(Step::ClaimDurable, id);
        }
        let Destination { instance: Some(instance), interception: None, .. } = &dispatch.destination else {
            return self.run_locally(dispatch);
        };
        // A node that was disabled while the claim was being written is about to close, and must get no new work.
        if self.peer(session).is_none() || !(dispatch.pinned || self.connections.is_enabled(instance)) {
            return self.reroute(&dispatch);
        }
        dispatch.request.permit.into_iter().for_each(|permit| self.admission.assign(permit, session));
        self.counters.forwarded += 1;
        self.output.act(session, Action::Send(Outbound::Request { id, body: dispatch.request.body }));
    }

    pub(crate) fn reroute(&mut self, dispatch: &Dispatch) {
        let report = self.not_sent(dispatch);
        self.outbox.push_back(Envelope::Claims(dispatch.request.id, report));
    }

    /// Returns the report for a request that did not reach its destination.
    pub(crate) fn not_sent(&mut self, dispatch: &Dispatch) -> ToClaims {
        ToClaims::NotSent { session: dispatch.destination.session, alternative: self.alternative(dispatch) }
    }

    fn alternative(&mut self, Dispatch { request, destination, pinned, .. }: &Dispatch) -> Route {
        let Some(instance) = &destination.instance else {
            return Ok(self.local_destination(&request.payload_type, request.semantics));
        };
        let pick = match request.semantics {
            _ if *pinned => self.pick_instance(instance),
            // It has no durable claim, so it must be classified again.
            Semantics::Query if self.cluster.may_have_effect(&request.payload_type) => Pick::None,
            _ => self.pick(&request.payload_type),
        };
        let other = self.destination(pick).filter(|other| !pinned || other.boot == destination.boot);
        let memo = destination.interception.as_ref().map(|interception| interception.memo.clone());
        other.map(|other| self.intercept(other, memo)).ok_or_else(|| failure::handler_vanished(instance).into())
    }

    /// A command runs next to a node that handles it, so that it does not depend on the caller's broker.
    pub(super) fn local_destination(&mut self, payload_type: &str, semantics: Semantics) -> Destination {
        let pick = (self.is_clustered() && semantics != Semantics::Uncached).then(|| self.pick(payload_type));
        let broker = if let Some(Pick::Node(session)) = pick { session.broker() } else { self.home() };
        Destination { session: self.next_run(broker), ..Destination::default() }
    }

    /// With a memo, puts a local handler in front of the node.
    pub(super) fn intercept(&mut self, node: Destination, memo: Option<Bytes>) -> Destination {
        let Some(memo) = memo else { return node };
        Destination {
            session: self.next_run(node.session.broker()),
            interception: Some(Interception::new(memo)),
            ..node
        }
    }

    /// The top bit keeps a run apart from the connections that `broker` numbers itself.
    fn next_run(&mut self, broker: Incarnation) -> SessionId {
        SessionId(self.stamp() | 1 << 63, broker)
    }

    fn run_locally(&mut self, mut dispatch: Dispatch) {
        // The run follows its node, so that a broken link cannot lose a response that the node believes delivered.
        let node = dispatch.destination.instance.as_deref().and_then(|instance| self.connections.lookup(instance));
        if node.is_some_and(|node| node.session.broker() != self.home()) {
            return self.reroute(&dispatch);
        }
        if let Some(instance) = dispatch.destination.instance.clone().filter(|_| dispatch.pinned) {
            let Some(node) = node else { return self.reroute(&dispatch) };
            self.resends.watch(dispatch.request.id, instance, node.session, dispatch.request.deadline);
        }
        let body = std::mem::take(&mut dispatch.request.body);
        let Dispatch { request, destination, pinned, is_retry } = &dispatch;
        let (id, run) = (request.id, destination.session);
        let handler = self.policies.local_handler(&request.payload_type, request.semantics).cloned();
        let (Some(handler), Ok(Message::Request(decoded))) = (handler, Message::decode(&body)) else {
            let alternative = Err(failure::no_handler(&request.payload_type).into());
            return self.outbox.push_back(Envelope::Claims(id, ToClaims::NotSent { session: run, alternative }));
        };
        let process = |instance| Target::Process { instance, boot: destination.boot, pinned: *pinned };
        let request = LocalRequest {
            id,
            caller: request.caller.instance.clone(),
            payload_type: String::from(&*request.payload_type),
            payload: decoded.payload,
            timeout: Duration::from_millis(request.deadline.saturating_sub(self.now)),
            is_retry: *is_retry,
            target: destination.instance.clone().map_or(Target::AnyHandler, process),
        };
        self.output.local_runs.push(LocalRun { handler, work: LocalWork::Request(request, dispatch.into()), id: run });
    }

    /// Handles a report of a local handler.
    pub(crate) fn local_outcome(&mut self, outcome: Envelope) {
        if let Envelope::Claims(id, _) = &outcome {
            self.resends.take(*id);
        }
        self.outbox.push_back(outcome);
    }

    /// Applies a response that was read before the dispatch of its request's retry arrived.
    pub(crate) fn response_crossed_retry(&mut self, instance: &Name, body: &Bytes) {
        if let Ok(Message::Response(response)) = Message::decode(body) {
            self.resends.observe(instance, &response);
        }
    }

    pub(super) fn run_late(&mut self, Late { id, payload_type, run, memo, body, .. }: Late) {
        let handler = self.policies.local_handler(&payload_type, Semantics::AtMostOnce).cloned();
        if let (Some(handler), Ok(Message::Response(response))) = (handler, Message::decode(&body)) {
            let late = LateResponse { id, payload_type: String::from(&*payload_type), memo, response };
            self.output.local_runs.push(LocalRun { handler, work: LocalWork::Late(late.into()), id: run });
        }
    }

    /// Counts a response that a session owes. If the caller is on this broker, its permit stops counting it.
    pub(crate) fn add_owed(&mut self, session: SessionId, permit: Option<Permit>) {
        self.admission.add_owed(session);
        permit.into_iter().for_each(|permit| self.admission.assign(permit, SessionId::default()));
    }

    pub(crate) fn remove_owed(&mut self, session: SessionId) {
        self.admission.remove_owed(session);
    }
}
