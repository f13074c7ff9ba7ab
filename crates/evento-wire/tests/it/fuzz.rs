//! Mutation fuzzing from the golden vectors. Set `PROPTEST_CASES` for a long run.

use std::io::IoSlice;
use std::sync::LazyLock;

use bytes::{Buf, Bytes};
use plerion_evento_wire::typed::{DecoratedDomainCommandMessage, Object};
use plerion_evento_wire::*;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};

use crate::fixtures::{feed, vectors};
use crate::framing::chunk;
use crate::payloads::{body_of, reencode};

static CORPUS: LazyLock<Vec<Bytes>> = LazyLock::new(|| {
    ["message", "payload", "typed", "accepted_by_java"].into_iter().flat_map(vectors).map(|(_, bytes)| bytes).collect()
});

/// Replaces a number of bytes at a position.
type Edit = (Index, usize, Vec<u8>);

fn edits() -> impl Strategy<Value = Vec<Edit>> {
    let headers = select(vec![0x00u8, 0x1b, 0x3b, 0x5b, 0x5f, 0x7f, 0x9b, 0x9f, 0xbb, 0xbf, 0xc0, 0xf6, 0xf9, 0xff]);
    vec((any::<Index>(), 0..3usize, vec(prop_oneof![any::<u8>(), headers], 0..3)), 1..4)
}

fn mutate(seed: &[u8], edits: &[Edit]) -> Bytes {
    let mut bytes = seed.to_vec();
    for (position, removed, inserted) in edits {
        let start = position.index(bytes.len() + 1);
        bytes.splice(start..bytes.len().min(start + removed), inserted.iter().copied());
    }
    bytes.into()
}

/// No decoder may panic, and whatever decodes must survive another round trip.
fn check_decoders(input: &Bytes) {
    if let Ok(message) = Message::decode(input) {
        assert_eq!(Message::decode(&message.encode()), Ok(message));
    }
    if let Ok(discovery) = Discovery::decode(input) {
        assert_eq!(Discovery::decode(&discovery.encode()), Ok(discovery));
    }
    if let Ok(value) = cbor::to_json(input) {
        assert_eq!(cbor::to_json(&cbor::from_json(&value)), Ok(value));
    }
    if let Ok(text) = cbor::to_json_text(input) {
        cbor::from_json_text(&text).unwrap();
    }
    let _ = Registration::decode(input);
    for object in std::iter::successors(Object::decode(input).ok(), body_of) {
        let _ = object.parse::<DecoratedDomainCommandMessage>();
        if let Some(Ok(normalized)) = reencode(&object) {
            assert_eq!(reencode(&normalized), Some(Ok(normalized)));
        }
    }
}

proptest! {
    #[test]
    fn t19_any_bytes_decode_or_fail_cleanly(edits in edits(), noise in vec(any::<u8>(), 0..64)) {
        check_decoders(&noise.into());
        CORPUS.iter().for_each(|seed| check_decoders(&mutate(seed, &edits)));
    }

    #[test]
    fn t20_any_window_decodes_or_fails_cleanly(start: Index, end: Index) {
        for seed in CORPUS.iter() {
            let truncated = seed.slice(..end.index(seed.len()));
            prop_assert!(Message::decode(&truncated).is_err() && Object::decode(&truncated).is_err());
            check_decoders(&truncated.slice(start.index(truncated.len() + 1)..));
        }
    }

    #[test]
    fn corrupt_streams_decode_alike_at_any_read_size(
        chunks in vec((0..4u8, 0..2u8, vec(any::<u8>(), 0..40)), 1..12),
        edits in edits(),
        read_size in 1..30usize,
    ) {
        let stream: Vec<u8> = chunks.iter().flat_map(|(id, last, data)| chunk((*id).into(), *last, data)).collect();
        let (stream, budget) = (mutate(&stream, &edits), Budget::new(100));
        let run = |size| {
            let limits = Limits { max_message: 80, max_streams: 3, ..Limits::default() };
            let mut decoder = Decoder::new(limits, budget.clone());
            let reads: Result<Vec<_>, _> = stream.chunks(size).map(|read| feed(&mut decoder, read)).collect();
            reads.map(|bodies| bodies.concat())
        };
        prop_assert_eq!(run(read_size), run(usize::MAX));
        prop_assert_eq!(budget.used(), 0);
    }

    #[test]
    fn bodies_survive_partial_writes(
        lengths in vec(1..9000usize, 1..30),
        max_frame in 64..12_000usize,
        write_size in 20..5000usize,
    ) {
        let source = Bytes::from(CORPUS.concat());
        let bodies: Vec<_> = lengths.iter().enumerate().map(|(at, length)| source.slice(at..at + length)).collect();
        let mut encoder = Encoder::new(max_frame);
        let mut decoder = Decoder::new(Limits { max_frame, ..Limits::default() }, Budget::unlimited());
        let (mut unsent, mut received) = (bodies.iter(), Vec::new());
        while unsent.next().inspect(|body| encoder.push(body)).is_some() || encoder.has_remaining() {
            let (mut slices, mut socket) = ([IoSlice::new(&[]); 3], vec![0; write_size]);
            let count = encoder.chunks_vectored(&mut slices);
            let written = std::io::Write::write_vectored(&mut &mut socket[..], &slices[..count]).unwrap();
            encoder.advance(written);
            received.extend(feed(&mut decoder, &socket[..written]).unwrap());
        }
        prop_assert_eq!(received, bodies);
    }
}
