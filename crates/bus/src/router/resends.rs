//! Intercepted requests that are about to be sent again to the process that may already have them.
//!
//! The local handler may wait a long time for a lock before it calls. If the process responds to the earlier attempt
//! meanwhile, it is free to forget the request, and the call would run it a second time.

use foldhash::HashMap;
use plerion_evento_wire::Response;
use uuid::Uuid;

use crate::message::{Millis, Name, SessionId};

struct Resend {
    instance: Name,
    session: SessionId,
    deadline: Millis,
    response: Option<Response>,
}

/// The way to complete the call of a local handler.
pub(super) enum Clearance {
    /// The process has responded, and must not be asked again.
    Responded(Response),
    /// The process has sent no response on this connection. On any other it may have.
    Connection(SessionId),
    /// The run has expired or reported its outcome.
    Ended,
}

#[derive(Default)]
pub(super) struct Resends(HashMap<Uuid, Resend>);

impl Resends {
    /// Starts watching for the response of `instance`, which is connected as `session`.
    pub(super) fn watch(&mut self, id: Uuid, instance: Name, session: SessionId, deadline: Millis) {
        self.0.insert(id, Resend { instance, session, deadline, response: None });
    }

    pub(super) fn observe(&mut self, from: &Name, response: &Response) {
        if let Some(resend) = self.0.get_mut(&response.correlation_id).filter(|resend| resend.instance == *from) {
            resend.response = Some(response.clone());
        }
    }

    pub(super) fn take(&mut self, id: Uuid) -> Clearance {
        match self.0.remove(&id) {
            Some(Resend { response: Some(response), .. }) => Clearance::Responded(response),
            Some(Resend { session, .. }) => Clearance::Connection(session),
            None => Clearance::Ended,
        }
    }

    pub(super) fn expire(&mut self, now: Millis) {
        self.0.retain(|_, resend| now < resend.deadline);
    }
}
