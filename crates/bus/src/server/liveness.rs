//! The timers of a connection. Activity is counted in bytes, so a slow transfer of one large message keeps it alive.

use crate::config::Config;
use crate::message::{Millis, millis};

const DEGRADE_AFTER_MS: Millis = 500;
const RECOVER_AFTER_MS: Millis = 1_000;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Alarm {
    HandshakeTimeout,
    ReadIdle { silent_for: Millis },
    WriteIdle,
    CloseTimeout { timeout: Millis },
    Degraded { flaps: u32 },
    Recovered,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Handshaking { since: Millis },
    Connected,
    Degraded,
    Closing { since: Millis },
}

pub(super) struct Liveness {
    pub(super) state: State,
    pub(super) last_read: Millis,
    pub(super) last_write: Millis,
    pub(super) is_writable: bool,
    writability_changed_at: Millis,
    flaps: u32,
}

impl Liveness {
    pub(super) fn new(now: Millis) -> Self {
        let state = State::Handshaking { since: now };
        Self { state, last_read: now, last_write: now, is_writable: true, writability_changed_at: now, flaps: 0 }
    }

    pub(super) fn check(&mut self, unwritten: usize, config: &Config, now: Millis) -> Option<Alarm> {
        let stable_for = self.observe_backlog(unwritten, config, now);
        let silent_for = now.saturating_sub(self.last_read);
        match self.state {
            State::Closing { since } => {
                let timeout = millis(config.close_timeout);
                (now >= since + timeout).then_some(Alarm::CloseTimeout { timeout })
            }
            State::Handshaking { since } if now >= since + millis(config.handshake_timeout) => {
                Some(Alarm::HandshakeTimeout)
            }
            _ if silent_for >= millis(config.read_idle) => Some(Alarm::ReadIdle { silent_for }),
            State::Connected if !self.is_writable && stable_for >= DEGRADE_AFTER_MS => {
                self.state = State::Degraded;
                Some(Alarm::Degraded { flaps: std::mem::take(&mut self.flaps) })
            }
            State::Degraded if self.is_writable && stable_for >= RECOVER_AFTER_MS => {
                self.state = State::Connected;
                Some(Alarm::Recovered)
            }
            _ => (unwritten == 0 && now >= self.last_write + millis(config.write_idle)).then_some(Alarm::WriteIdle),
        }
    }

    /// Applies the water marks, and returns for how long writability has not changed.
    fn observe_backlog(&mut self, unwritten: usize, config: &Config, now: Millis) -> Millis {
        let is_writable = unwritten <= if self.is_writable { config.high_water_mark } else { config.low_water_mark };
        if std::mem::replace(&mut self.is_writable, is_writable) != is_writable {
            self.writability_changed_at = now;
            self.flaps = self.flaps.saturating_add(is_writable.into());
        }
        now.saturating_sub(self.writability_changed_at)
    }
}
