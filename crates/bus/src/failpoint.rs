//! Failpoints for process-level fault tests. They are compiled out of release builds.
//!
//! If `PLERION_BUS_FAILPOINTS` names a Unix socket, a request whose correlation ID starts with `fa 11 ed <step>` halts
//! the bus thread at that step: it connects, writes the ID and continues when the test closes the connection.

use std::io::{self, Write};
use std::os::unix::net::UnixStream;

use uuid::Uuid;

/// Steps 4 (handed over), 5 (effect) and 8 (written) are visible from outside the server.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Step {
    RequestRead = 1,
    ClaimQueued = 2,
    ClaimDurable = 3,
    ResponseRead = 6,
    ResponseDurable = 7,
    Buffered = 9,
    Confirmed = 10,
}

pub(crate) fn reach(step: Step, id: Uuid) {
    if cfg!(debug_assertions)
        && id.as_bytes().starts_with(&[0xfa, 0x11, 0xed, step as u8])
        && let Some(path) = std::env::var_os("PLERION_BUS_FAILPOINTS")
        && let Err(error) = UnixStream::connect(path).and_then(|test| rendezvous(test, id))
    {
        log_event!(warn, "failpoint_skipped", ?step, %error);
    }
}

fn rendezvous(mut test: UnixStream, id: Uuid) -> io::Result<u64> {
    test.write_all(id.as_bytes())?;
    io::copy(&mut test, &mut io::sink())
}
