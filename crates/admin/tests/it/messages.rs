use std::sync::Arc;

use plerion_broker::AllowAll;
use plerion_ledger::LedgerId;
use plerion_wire::proto::{CompressionType, EncryptionKeys, MessageMetadata};
use serde_json::json;

use crate::client::Client;
use crate::world::World;

const P: &str = "/admin/v2/persistent/public/default";

#[tokio::test]
async fn single_messages_are_looked_at() {
    let world = World::start().await;
    world.put(&format!("{P}/t/subscription/s"), "").await;
    let mut client = Client::connect(&world).await;
    client.produce("persistent://public/default/t").await;
    client.publish(b"first", None).await;
    client.publish(b"second and third", Some(2)).await;

    let first = world.get(&format!("{P}/t/subscription/s/position/1")).await;
    assert_eq!((first.status, first.text()), (200, "first"));
    assert_eq!(first.header("x-pulsar-publish-time"), Some("1970-01-01T00:00:01.000Z"));
    assert_eq!(first.header("x-pulsar-property"), Some(r#"{"colour":"red"}"#));
    assert_eq!(first.header("x-pulsar-num-batch-message"), None);
    let id = first.header("x-pulsar-message-id").unwrap();
    let (ledger, entry) = id.split_once(':').unwrap();
    assert_eq!(entry, "0");
    let batch = world.get(&format!("{P}/t/subscription/s/position/2")).await;
    assert_eq!((batch.text(), batch.header("x-pulsar-num-batch-message")), ("second and third", Some("2")));
    let same = world.get(&format!("{P}/t/ledger/{ledger}/entry/0")).await;
    assert_eq!((same.status, same.text()), (200, "first"));

    let later = world.get(&format!("{P}/t/messageid/1001")).await.json();
    assert_eq!((&later["ledgerId"].to_string(), &later["entryId"]), (&ledger.to_owned(), &json!(1)));
    let last = world.get(&format!("{P}/t/lastMessageId")).await.json();
    assert_eq!([&last["ledgerId"], &last["entryId"], &last["batchIndex"]], [&later["ledgerId"], &json!(1), &json!(1)]);

    let unmade = world.get(&format!("{P}/t/subscription/none/position/1")).await;
    assert_eq!((unmade.status, unmade.text()), (200, "first"), "who has no cursor has acknowledged nothing");
    assert_eq!(world.get(&format!("{P}/t/subscriptions")).await.json(), json!(["s"]), "looking makes none");

    for (path, status) in [
        ("t/subscription/s/position/3", 404),
        ("t/subscription/s/position/0", 412),
        ("t/subscription/s/position/x", 400),
        ("t/subscription/none/position/3", 404),
        ("t/ledger/99/entry/0", 404),
        ("t/ledger/x/entry/0", 400),
        ("nope/lastMessageId", 404),
        ("nope/messageid/0", 404),
        ("t/messageid/x", 400),
    ] {
        assert_eq!(world.get(&format!("{P}/{path}")).await.status, status, "{path}");
    }
}

#[tokio::test]
async fn compressed_messages_are_shown_as_they_were() {
    let world = World::start().await;
    let mut client = Client::connect(&world).await;
    client.produce("persistent://public/default/t").await;
    let text = b"again and again and again and again";
    let packed = |metadata| MessageMetadata {
        compression: Some(CompressionType::Snappy.into()),
        uncompressed_size: Some(text.len() as u32),
        num_messages_in_batch: Some(3),
        ..metadata
    };
    // The text in the raw format of Snappy: its length, 10 literal bytes, and a copy of 25 from 10 bytes before.
    let body = [&[35, 9 << 2][..], &text[..10], &[24 << 2 | 2, 10, 0]].concat();
    client.publish_as(packed(MessageMetadata::default()), &body).await;
    let encrypted = EncryptionKeys { key: "k".into(), ..EncryptionKeys::default() };
    client.publish_as(packed(MessageMetadata { encryption_keys: vec![encrypted], ..Default::default() }), &body).await;
    client.publish_as(MessageMetadata { null_value: Some(true), ..Default::default() }, b"").await;

    let shown = async |nth: u32| world.get(&format!("{P}/t/subscription/s/position/{nth}")).await;
    let first = shown(1).await;
    assert_eq!((first.body.as_slice(), first.header("x-pulsar-compression")), (&text[..], Some("SNAPPY")));
    assert_eq!(shown(2).await.body, body, "who has the key unpacks it");
    assert_eq!(shown(3).await.header("x-pulsar-null-value"), Some("true"));
}

#[tokio::test]
async fn last_message_id_names_an_unreadable_entry() {
    for skip in ["true", "false"] {
        let world = World::with(&[("autoSkipNonRecoverableData", skip)], Arc::new(AllowAll)).await;
        world.put(&format!("{P}/t/subscription/s"), "").await;
        let mut client = Client::connect(&world).await;
        client.produce("persistent://public/default/t").await;
        client.publish(b"x", Some(2)).await;
        let mut id = world.get(&format!("{P}/t/lastMessageId")).await.json();
        assert_eq!(world.put(&format!("{P}/t/unload"), "").await.status, 204);
        world.ledgers.corrupt(LedgerId(id["ledgerId"].as_u64().unwrap()), 0);
        id["batchIndex"] = json!(-1);
        assert_eq!(world.get(&format!("{P}/t/lastMessageId")).await.json(), id, "{skip}");
    }
}
