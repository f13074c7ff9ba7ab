//! Moving a bundle to another broker while its clients work.
//!
//! The owner has a [`Source`], the broker that is to serve next a [`Standby`]: a copy of every open topic, kept current. Bytes
//! go between them over an ordered link; whoever decides when calls these, always on the bundle's shard:
//!
//! | | Owner | Next owner |
//! |---|---|---|
//! | prepare | [`Source::begin`]: a snapshot, then changes | [`Standby::import`], then [`Standby::apply`] for each change |
//! | | [`Source::link`] with what `import` gave | [`Standby::topics`] are to follow their policies |
//! | cut | [`Source::cut`]: nothing more is stored or handed out, later SENDs wait, what is under way is answered | the last change, `apply` |
//! | | undone by [`Source::resume`] | |
//! | final | [`Source::give_up`]: from here on nothing can be stored | |
//! | commit | | [`Standby::serve`] with the seal of `cut`: goes on at once |
//! | release | [`Source::relays`]: what clients send that would pause when they are told goes on to the new owner | |
//! | | [`Source::release`]: every client is told once where to go, a few topics at a time; SENDs that wait are dropped, ledgers are closed | clients come back |
//!
//! [`Source::stop`] ends a move that came to nothing, [`Standby::discard`] the copy. If the owner dies before the seal was
//! received, or `serve` fails, the bundle is opened as after a crash: [`StateLog::open`](plerion_managed_log::StateLog::open)
//! and [`Topic::open`](crate::Topic::open) under the new epoch fence everything that was made, on both sides.
//!
//! Acknowledgements that still reach the old owner after the cut come out of [`Source::next_ack`] once it has given up; the new
//! one takes them by [`Bundle::take_ack`](crate::Bundle::take_ack).
//!
//! Every other operation holds a [`Permit`]: the cut waits for it, or it is not started and goes to the next owner.
//!
//! For three seconds the new owner counts the clients of the old one as present: names, exclusive access and places in the
//! queue are kept for producers, the choice of the active consumer and the ranges of keys stay, and what a consumer has goes to
//! nobody else. One that comes back is given that again first.

mod acks;
mod format;
mod gate;
mod reservations;
mod sessions;
mod source;
mod split;
mod standby;
mod turns;

pub(crate) use acks::LateAcks;
pub use acks::{LateAck, acknowledged_topic};
pub use gate::Permit;
pub(crate) use gate::{Gate, InFlight};
pub(crate) use reservations::{Client, millis_until};
pub(crate) use sessions::Reader;
pub use source::{Changes, Sealed, Source};
pub use split::Split;
pub use standby::{Serving, Standby};
