use plerion_wire::proto;

use super::*;

/// Messages as their keys and values: `a=1`, `=1` without a key, `a=` to delete the key.
fn entry(messages: &[&str], change: impl FnOnce(&mut proto::MessageMetadata)) -> Bytes {
    let split = |message: &&str| {
        let (key, value) = message.split_once('=').unwrap();
        ((!key.is_empty()).then(|| key.to_owned()), value.to_owned())
    };
    let mut metadata = proto::MessageMetadata::default();
    let mut body = BytesMut::new();
    if let [message] = messages {
        let (key, value) = split(message);
        metadata.partition_key = key;
        body.extend_from_slice(value.as_bytes());
    } else {
        metadata.num_messages_in_batch = Some(messages.len() as i32);
        for (key, value) in messages.iter().map(split) {
            let single = proto::SingleMessageMetadata {
                payload_size: value.len() as i32,
                partition_key: key,
                ..proto::SingleMessageMetadata::default()
            };
            let single = prost::Message::encode_to_vec(&single);
            body.extend_from_slice(&(single.len() as u32).to_be_bytes());
            body.extend_from_slice(&single);
            body.extend_from_slice(value.as_bytes());
        }
    }
    change(&mut metadata);
    if metadata.compression() != proto::CompressionType::None {
        metadata.uncompressed_size = Some(body.len() as u32);
        body = BytesMut::from(&pack(metadata.compression(), &body).unwrap()[..]);
    }
    let mut entry = BytesMut::new();
    payload::put(&metadata, &body, &mut entry);
    entry.freeze()
}

fn plain(messages: &[&str]) -> Bytes {
    entry(messages, |_| ())
}

/// The values that consumers find in an entry.
fn values(entry: &Bytes) -> Vec<String> {
    let payload = Payload::parse(entry).unwrap();
    payload.verify().unwrap();
    let metadata = MessageMetadata::peek(payload.metadata).unwrap();
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    if !metadata.is_batch() {
        return vec![text(payload.body)];
    }
    let body = unpack(&metadata, payload.body).unwrap();
    let messages = batch::messages(&body).map(Result::unwrap);
    messages.map(|one| if one.compacted_out { "-".to_owned() } else { text(one.payload) }).collect()
}

/// What is left of each entry.
fn compact(keeps_keyless: bool, entries: &[Bytes]) -> Vec<Option<Vec<String>>> {
    compact_by(Latest::new(keeps_keyless, None), entries)
}

fn compact_by(mut latest: Latest, entries: &[Bytes]) -> Vec<Option<Vec<String>>> {
    let places = || (0..).map(|entry| Position::new(1, entry));
    entries.iter().zip(places()).for_each(|(entry, at)| latest.see(at, entry));
    entries.iter().zip(places()).map(|(entry, at)| latest.left(at, entry).map(|left| values(&left))).collect()
}

fn some(values: &[&str]) -> Option<Vec<String>> {
    Some(values.iter().map(|value| (*value).to_owned()).collect())
}

#[test]
fn the_last_message_of_each_key_stays() {
    let entries = ["a=1", "b=1", "a=2", "c=1", "b=", "=x"].map(|message| plain(&[message]));
    assert_eq!(compact(false, &entries), [None, None, some(&["2"]), some(&["1"]), None, None]);
    assert_eq!(compact(true, &entries)[5], some(&["x"]));
}

/// The last one that was published need not be the one that stays.
#[test]
fn where_not_every_message_stands_the_last_that_does_stays() {
    let is_greater = |before: Option<&[u8]>, next: Option<&[u8]>| next.is_none() || next > before;
    let lz4 = |metadata: &mut proto::MessageMetadata| metadata.set_compression(proto::CompressionType::Lz4);
    let entries = [
        plain(&["a=5"]),
        plain(&["a=3"]),
        entry(&["b=1", "a=7", "b=2", "b=0"], lz4),
        entry(&["a=6"], lz4),
        plain(&["c=9"]),
        plain(&["c="]),
        plain(&["c=1"]),
    ];
    let left = compact_by(Latest::new(false, Some(Resolver(is_greater))), &entries);
    assert_eq!(left, [None, None, some(&["-", "7", "2", "-"]), None, None, None, some(&["1"])]);
}

#[test]
fn of_a_batch_some_messages_stay_in_their_places() {
    for compressed in [false, true] {
        let batch = |messages: &[&str]| {
            entry(messages, |metadata| {
                if compressed {
                    metadata.set_compression(proto::CompressionType::Lz4);
                }
            })
        };
        let entries =
            [batch(&["a=1", "a=2", "b=1"]), batch(&["c=1", "d=1"]), batch(&["a=3", "c="]), batch(&["=1", "=2"])];
        assert_eq!(compact(false, &entries), [some(&["-", "-", "1"]), some(&["-", "1"]), some(&["3", "-"]), None]);
    }
}

#[test]
fn what_cannot_be_looked_into_stays() {
    let encrypted = |metadata: &mut proto::MessageMetadata| {
        metadata.encryption_keys.push(proto::EncryptionKeys { key: "k".into(), ..proto::EncryptionKeys::default() });
    };
    let strange = |metadata: &mut proto::MessageMetadata| metadata.compression = Some(77);
    let entries = [entry(&["a=1", "a=2"], encrypted), entry(&["a=3", "a=4"], strange), Bytes::from_static(b"?")];
    let mut latest = Latest::new(false, None);
    for (number, entry) in (0..).zip(&entries) {
        latest.see(Position::new(1, number), entry);
        assert_eq!(latest.left(Position::new(1, number), entry).as_ref(), Some(entry));
    }
    // The key of a single message is not encrypted, and nobody knows that its value is empty.
    assert_eq!(compact(false, &[entry(&["a=1"], encrypted), entry(&["a="], encrypted)]), [None, some(&[""])]);
}

/// All chunks of a message stay, or none; and those of one that is not complete yet.
#[test]
fn chunks_stay_together() {
    let chunk = |key: &str, uuid: &str, id: i32, count: i32| {
        entry(&[&format!("{key}={uuid}{id}")], |metadata| {
            metadata.uuid = Some(uuid.into());
            metadata.chunk_id = Some(id);
            metadata.num_chunks_from_msg = Some(count);
        })
    };
    let entries = [
        chunk("a", "x", 0, 2),
        chunk("a", "x", 1, 2),
        chunk("a", "y", 0, 2),
        plain(&["b=1"]),
        chunk("a", "y", 1, 2),
        chunk("a", "z", 0, 3),
        chunk("b", "w", 0, 2),
    ];
    let left = compact(false, &entries);
    assert_eq!(left, [None, None, some(&["y0"]), some(&["1"]), some(&["y1"]), some(&["z0"]), some(&["w0"])]);
}

#[test]
fn rewritten_batch_keeps_its_codec() {
    use proto::CompressionType::{Lz4, Snappy, Zlib, Zstd};
    let value = "x".repeat(20_000);
    for codec in [Lz4, Zlib, Zstd, Snappy] {
        let batch = entry(&["a=1", &format!("a={value}")], |metadata| metadata.set_compression(codec));
        let (mut latest, at) = (Latest::new(false, None), Position::new(1, 0));
        latest.see(at, &batch);
        let left = latest.left(at, &batch).unwrap();
        assert_eq!(values(&left), ["-", &value], "{codec:?}");
        assert_eq!(crate::facts::metadata(&left).unwrap().compression(), Some(codec));
        assert!(left.len() < 2_000, "{codec:?}: {} bytes", left.len());
    }
}

#[test]
fn batch_that_would_outgrow_the_limit_stays_whole_with_later_deletions() {
    // Identical messages compress better than a mix of messages and placeholders.
    let batch =
        entry(&["a=1", "a=1", "a=1", "a=1", "b=1"], |metadata| metadata.set_compression(proto::CompressionType::Lz4));
    let left = compact_by(Latest::new(false, None).with_max_entry_bytes(0), &[batch, plain(&["b="])]);
    assert_eq!(left, [some(&["1"; 5]), some(&[""])]);
}
