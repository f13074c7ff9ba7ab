//! The reading end.

use bytes::Bytes;

use crate::frame::{Frame, FrameError, Kind, Tag};
use crate::outbound::Position;

/// What a reader gets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A state; what came before it, and was missed, is in it.
    Snapshot(Bytes),
    /// The next change.
    Delta(Bytes),
}

/// Why a frame cannot be taken. The connection cannot go on; the next one begins where this one was good.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InboundError {
    /// A field is missing.
    #[error(transparent)]
    Frame(#[from] FrameError),
    /// A delta is missing, or belongs to another life of the writer.
    #[error("out-of-order delta {found:?} after {last:?}")]
    Gap {
        /// What is there.
        last: Position,
        /// What came.
        found: Position,
    },
}

/// Takes each delta once, in order.
#[derive(Debug, Default)]
pub struct Inbound {
    position: Position,
}

impl Inbound {
    /// What is there.
    #[must_use]
    pub fn position(&self) -> Position {
        self.position
    }

    /// Takes a snapshot or a delta; one that was there before gives nothing, nor does another kind of frame.
    ///
    /// # Errors
    /// [`InboundError`].
    pub fn accept(&mut self, frame: &Frame) -> Result<Option<Event>, InboundError> {
        if !matches!(frame.kind, Kind::Snapshot | Kind::Delta) {
            return Ok(None);
        }
        let (last, found) = (self.position, Position::of(frame)?);
        let payload = frame.bytes(Tag::Payload)?.clone();
        if frame.kind == Kind::Snapshot {
            self.position = found;
            return Ok(Some(Event::Snapshot(payload)));
        }
        if found.incarnation == last.incarnation && found.number <= last.number {
            return Ok(None);
        }
        if found.incarnation != last.incarnation || found.number != last.number + 1 {
            return Err(InboundError::Gap { last, found });
        }
        self.position = found;
        Ok(Some(Event::Delta(payload)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outbound::Outbound;

    #[test]
    fn a_reader_resumes_where_it_was() {
        let (mut out, mut inbound) = (Outbound::new(7, 100), Inbound::default());
        assert_eq!(out.resume(inbound.position()), None, "the first connection begins with a snapshot");
        let snapshot = out.restart(Bytes::from_static(b"s"));
        assert_eq!(inbound.accept(&snapshot), Ok(Some(Event::Snapshot(Bytes::from_static(b"s")))));
        let frames: Vec<Frame> = ["1", "2", "3"].into_iter().map(|text| out.push(text.into())).collect();
        inbound.accept(&frames[0]).unwrap();
        out.acknowledged(inbound.position());
        let again = out.resume(inbound.position()).unwrap();
        assert_eq!(again, frames[1..]);
        assert_eq!(inbound.accept(&frames[0]), Ok(None), "once only");
        for frame in &again {
            assert!(matches!(inbound.accept(frame), Ok(Some(Event::Delta(_)))));
        }
        assert_eq!(out.resume(inbound.position()), Some(Vec::new()));
    }

    #[test]
    fn what_is_not_kept_and_another_life_need_a_snapshot() {
        let (mut out, mut inbound) = (Outbound::new(7, 100), Inbound::default());
        inbound.accept(&out.restart(Bytes::new())).unwrap();
        let behind = inbound.position();
        out.push(Bytes::from_static(b"1"));
        out.acknowledged(Position { incarnation: 7, number: 1 });
        assert_eq!(out.resume(behind), None);
        assert_eq!(out.resume(Position { incarnation: 6, number: 1 }), None);
        assert_eq!(out.resume(Position { incarnation: 7, number: 9 }), None, "a reader ahead of the writer");
        let skipped = out.push(Bytes::from_static(b"2"));
        assert!(matches!(inbound.accept(&skipped), Err(InboundError::Gap { .. })));
    }

    #[test]
    fn room_comes_back_with_acknowledgements() {
        let mut out = Outbound::new(7, 10);
        out.push(Bytes::from_static(b"0123456789"));
        assert!(!out.has_room());
        out.acknowledged(Position { incarnation: 6, number: 1 });
        assert!(!out.has_room(), "of another life");
        out.acknowledged(Position { incarnation: 7, number: 1 });
        assert!(out.has_room());
    }
}
