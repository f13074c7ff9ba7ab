//! What goes over the stream.
//!
//! A frame is its length (u32, of what follows), a version (u8), a kind (u8) and fields: tag (u8), length (u32), bytes.

use bytes::{Buf, BufMut, Bytes, BytesMut};

/// The version written, and the highest understood.
pub const VERSION: u8 = 1;
/// The largest frame, in bytes: a snapshot has to fit.
pub const MAX_FRAME: usize = 64 << 20;

const HEAD: usize = 2;
const FIELD_HEAD: usize = 5;

/// What a frame is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Who is there, and a challenge.
    Hello,
    /// The answer to a challenge.
    Proof,
    /// What a reader has.
    Position,
    /// A state.
    Snapshot,
    /// A change.
    Delta,
    /// Up to here everything arrived.
    Ack,
    /// Still there.
    Ping,
    /// Who an end is to those who ask for more than the cluster's secret.
    Credentials,
    /// A kind of a later version, to be skipped.
    Unknown(u8),
}

impl Kind {
    const fn code(self) -> u8 {
        match self {
            Self::Hello => 1,
            Self::Proof => 2,
            Self::Position => 3,
            Self::Snapshot => 4,
            Self::Delta => 5,
            Self::Ack => 6,
            Self::Ping => 7,
            Self::Credentials => 8,
            Self::Unknown(code) => code,
        }
    }

    const fn of(code: u8) -> Self {
        match code {
            1 => Self::Hello,
            2 => Self::Proof,
            3 => Self::Position,
            4 => Self::Snapshot,
            5 => Self::Delta,
            6 => Self::Ack,
            7 => Self::Ping,
            8 => Self::Credentials,
            code => Self::Unknown(code),
        }
    }
}

/// The meaning of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Tag {
    /// A broker's name.
    Name = 1,
    /// Random bytes.
    Challenge = 2,
    /// Their proof.
    Proof = 3,
    /// Which life of a writer the numbers belong to.
    Incarnation = 4,
    /// The number of a delta.
    Number = 5,
    /// What is carried.
    Payload = 6,
    /// In which way an end says who it is.
    Method = 7,
}

/// A frame, with all fields it came with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// What it is for.
    pub kind: Kind,
    /// The version of its writer.
    pub version: u8,
    fields: Vec<(u8, Bytes)>,
}

/// Why bytes are no frame. The connection cannot go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// Longer than [`MAX_FRAME`].
    #[error("frame of {0} bytes exceeds the limit of {MAX_FRAME}")]
    TooLong(usize),
    /// Fields that do not fill the frame.
    #[error("field lengths do not match the frame length")]
    Malformed,
    /// A field is not there, or not of its size.
    #[error("field {tag:?} of a {kind:?} frame is missing or invalid")]
    Field {
        /// The frame's kind.
        kind: Kind,
        /// The field.
        tag: Tag,
    },
}

impl Frame {
    /// A frame without fields.
    #[must_use]
    pub const fn new(kind: Kind) -> Self {
        Self { kind, version: VERSION, fields: Vec::new() }
    }

    /// With one field more.
    #[must_use]
    pub fn with(mut self, tag: Tag, value: impl Into<Bytes>) -> Self {
        self.fields.push((tag as u8, value.into()));
        self
    }

    /// With a number as a field.
    #[must_use]
    pub fn with_number(self, tag: Tag, value: u64) -> Self {
        self.with(tag, Bytes::copy_from_slice(&value.to_be_bytes()))
    }

    /// The field's bytes.
    ///
    /// # Errors
    /// [`FrameError::Field`] when there is no such field.
    pub fn bytes(&self, tag: Tag) -> Result<&Bytes, FrameError> {
        let found = self.fields.iter().find(|(code, _)| *code == tag as u8);
        found.map(|(_, value)| value).ok_or(FrameError::Field { kind: self.kind, tag })
    }

    /// The field as a number.
    ///
    /// # Errors
    /// [`FrameError::Field`] when there is no such field or it has not eight bytes.
    pub fn number(&self, tag: Tag) -> Result<u64, FrameError> {
        let bytes = self.bytes(tag)?;
        let array = <[u8; 8]>::try_from(&**bytes).map_err(|_| FrameError::Field { kind: self.kind, tag })?;
        Ok(u64::from_be_bytes(array))
    }

    /// Bytes it takes.
    #[must_use]
    pub fn encoded_len(&self) -> usize {
        4 + HEAD + self.fields.iter().map(|(_, value)| FIELD_HEAD + value.len()).sum::<usize>()
    }

    /// Appends it to `out`.
    ///
    /// # Errors
    /// [`FrameError::TooLong`]; nothing is appended then.
    pub fn encode(&self, out: &mut BytesMut) -> Result<(), FrameError> {
        let length = self.encoded_len() - 4;
        let head = u32::try_from(length).ok().filter(|_| length <= MAX_FRAME).ok_or(FrameError::TooLong(length))?;
        out.reserve(length + 4);
        out.put_u32(head);
        out.put_u8(self.version);
        out.put_u8(self.kind.code());
        for (tag, value) in &self.fields {
            out.put_u8(*tag);
            // No field is longer than its frame.
            out.put_u32(value.len() as u32);
            out.put_slice(value);
        }
        Ok(())
    }

    /// Takes the next frame off `input`, if all of it is there.
    ///
    /// # Errors
    /// [`FrameError`] when what is there cannot become a frame.
    pub fn decode(input: &mut BytesMut) -> Result<Option<Self>, FrameError> {
        let Some(head) = input.first_chunk::<4>() else { return Ok(None) };
        let length = u32::from_be_bytes(*head) as usize;
        if length > MAX_FRAME {
            return Err(FrameError::TooLong(length));
        }
        if input.len() < 4 + length {
            return Ok(None);
        }
        input.advance(4);
        let mut body = input.split_to(length).freeze();
        if body.len() < HEAD {
            return Err(FrameError::Malformed);
        }
        let (version, kind) = (body.get_u8(), Kind::of(body.get_u8()));
        let mut fields = Vec::new();
        while !body.is_empty() {
            if body.len() < FIELD_HEAD {
                return Err(FrameError::Malformed);
            }
            let (tag, length) = (body.get_u8(), body.get_u32() as usize);
            if body.len() < length {
                return Err(FrameError::Malformed);
            }
            fields.push((tag, body.split_to(length)));
        }
        Ok(Some(Self { kind, version, fields }))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn fields_and_kinds_of_a_later_version_survive() {
        let mut later = Frame::new(Kind::Unknown(200)).with_number(Tag::Number, 7);
        later.version = 9;
        later.fields.push((99, Bytes::from_static(b"new")));
        let mut bytes = BytesMut::new();
        later.encode(&mut bytes).unwrap();
        let read = Frame::decode(&mut bytes).unwrap().unwrap();
        assert_eq!(read, later);
        let mut again = BytesMut::new();
        read.encode(&mut again).unwrap();
        assert_eq!(Frame::decode(&mut again).unwrap(), Some(later));
    }

    #[test]
    fn a_length_out_of_bounds_is_refused_before_anything_is_kept() {
        let mut bytes = BytesMut::from(&[0xff, 0, 0, 0][..]);
        assert_eq!(Frame::decode(&mut bytes), Err(FrameError::TooLong(0xff00_0000)));
    }

    proptest! {
        #[test]
        fn whatever_comes_is_a_frame_an_error_or_not_complete(input in prop::collection::vec(any::<u8>(), 0..200)) {
            let mut bytes = BytesMut::from(&input[..]);
            while let Ok(Some(frame)) = Frame::decode(&mut bytes) {
                prop_assert!(frame.encoded_len() <= input.len());
            }
        }

        #[test]
        fn a_frame_cut_anywhere_is_not_complete(payload in prop::collection::vec(any::<u8>(), 0..50), cut in 0usize..60) {
            let frame = Frame::new(Kind::Delta).with_number(Tag::Number, 1).with(Tag::Payload, payload);
            let mut bytes = BytesMut::new();
            frame.encode(&mut bytes).unwrap();
            let mut part = BytesMut::from(&bytes[..cut.min(bytes.len() - 1)]);
            prop_assert_eq!(Frame::decode(&mut part), Ok(None));
            prop_assert_eq!(Frame::decode(&mut bytes), Ok(Some(frame)));
        }
    }
}
