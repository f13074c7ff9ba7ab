//! The states of a connection and the transitions between them.

/// A connection exists from the moment it is accepted, so there is no state before `Handshaking`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum State {
    #[default]
    Handshaking,
    Connected,
    Degraded,
    Closing,
}

impl State {
    /// Moves from `from` to `to` and returns whether it did. Nothing leads out of `Closing`.
    pub(super) fn transition(&mut self, connection: u64, (from, to): (Self, Self), reason: &str) -> bool {
        let is_legal = matches!(
            (from, to),
            (Self::Handshaking | Self::Degraded, Self::Connected) | (Self::Connected, Self::Degraded)
        );
        if !is_legal {
            log_event!(warn, "illegal_transition", connection, %from, %to, reason);
            return false;
        }
        if *self != from {
            log_event!(debug, "transition_skipped", connection, %from, %to, reason);
            return false;
        }
        log_event!(info, "state_transition", connection, %from, %to, reason);
        *self = to;
        true
    }

    /// Moves to `Closing` from any state, and returns that state.
    pub(super) fn close(&mut self, connection: u64, reason: &str) -> Self {
        let from = std::mem::replace(self, Self::Closing);
        if from != Self::Closing {
            log_event!(info, "state_forced", connection, %from, to = %self, reason);
        }
        from
    }
}

impl std::fmt::Display for State {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(&format!("{self:?}").to_uppercase())
    }
}

#[cfg(test)]
mod tests {
    use plerion_test_log::Log;

    use super::State::{self, Closing, Connected, Degraded, Handshaking};

    fn attempt(mut state: State, edge: (State, State)) -> (bool, State) {
        (state.transition(1, edge, "test"), state)
    }

    #[test]
    fn t27_t28_new_connection_is_handshaking_until_it_is_connected() {
        assert_eq!(attempt(State::default(), (Handshaking, Connected)), (true, Connected));
    }

    #[test]
    fn t29_illegal_transition_changes_nothing() {
        let log = Log::capture();
        assert_eq!(attempt(Handshaking, (Handshaking, Degraded)), (false, Handshaking));
        assert_eq!(log.count("illegal_transition connection=1 from=HANDSHAKING to=DEGRADED reason"), 1);
    }

    #[test]
    fn t30_t31_t34_handshake_that_completes_after_its_timeout_does_not_reopen_the_connection() {
        let log = Log::capture();
        let mut state = State::default();
        assert_eq!(state.close(1, "test"), Handshaking);
        assert_eq!([Handshaking, Closing].map(|from| attempt(state, (from, Connected))), [(false, Closing); 2]);
        assert_eq!(log.count("transition_skipped connection=1 from=HANDSHAKING to=CONNECTED reason"), 1);
    }

    /// A connection belongs to one thread, so competing attempts are sequential.
    #[test]
    fn t33_one_of_many_attempts_at_a_transition_wins() {
        let mut state = State::default();
        assert_eq!((0..64).filter(|_| state.transition(1, (Handshaking, Connected), "test")).count(), 1);
    }
}
