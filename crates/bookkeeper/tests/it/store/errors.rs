//! What somebody who has to find the cause is told: ledger, entry and bookie.

use std::sync::atomic::AtomicBool;

use plerion_bookkeeper::digest::DigestType;
use plerion_bookkeeper::directory::{Ask, Told};
use plerion_metadata::{Call, Fate, FaultyStore};

use super::*;

/// Another store on the same metadata, with other settings.
async fn other(cluster: &Cluster, change: impl FnOnce(&mut Config)) -> BookKeeperStore {
    let mut config = Config::new(Quorum::ONE);
    change(&mut config);
    BookKeeperStore::open(config, Arc::clone(&cluster.metadata) as _, SystemClock::shared()).await.unwrap()
}

/// C2: a wrong password is refused before any bookie is asked.
#[test]
fn c2_a_wrong_password_is_refused_by_the_metadata() {
    run(async {
        let cluster = cluster(1, (1, 1, 1)).await;
        let (mut writer, sink) = cluster.create(1).await;
        let ledger = writer.ledger();
        append(&mut *writer, 0..1);
        sink.advanced_to(0).await;
        let other = other(&cluster, |config| config.password = Bytes::from("other")).await;
        let requests = cluster.bookies[0].1.requests.get();
        let recovered = other.shard().recover(ledger, Epoch(2)).await.unwrap_err().to_string();
        let read = other.shard().read(ledger, 0, 0, 1).await.unwrap_err().to_string();
        for error in [recovered, read] {
            assert!(error.contains("password") && error.contains(&format!("ledger {ledger}")), "{error}");
        }
        assert_eq!(cluster.bookies[0].1.requests.get(), requests);
        assert_eq!(cluster.state(ledger).await.0, State::Open);
    });
}

/// The digest type of a ledger is that of its metadata, whatever is set for new ones.
#[test]
fn another_digest_type_reads_all_the_same() {
    run(async {
        let cluster = cluster(1, (1, 1, 1)).await;
        let (mut writer, _) = cluster.create(1).await;
        let ledger = writer.ledger();
        append(&mut *writer, 0..3);
        writer.close().await.unwrap();
        let other = other(&cluster, |config| config.digest = DigestType::Hmac).await;
        assert_eq!(read_all(&other.shard(), ledger, 2).await, expected(3));
    });
}

/// A bookie that nobody knows: what only it has is told with its name, what others have is read.
#[test]
fn an_unknown_bookie_in_an_ensemble_is_named() {
    run(async {
        let cluster = cluster(2, (2, 2, 2)).await;
        let (mut writer, _) = cluster.create(1).await;
        let ledger = writer.ledger();
        append(&mut *writer, 0..3);
        writer.close().await.unwrap();
        for (index, is_read) in [(0, true), (1, false)] {
            let found = cluster.store.directory().get(ledger).await.unwrap().unwrap();
            let mut metadata = found.metadata;
            metadata.segments[0].ensemble[index] = BookieId::new(&format!("ghost-{index}")).unwrap();
            let ask = Ask::Write { version: found.version, metadata: Arc::new(metadata) };
            assert!(matches!(cluster.store.directory().ask(ledger, ask).await, Told::Written(_)));
            let read = cluster.store.shard().read(ledger, 1, 1, 100).await;
            assert_eq!(read.is_ok(), is_read);
            if let Err(error) = read {
                let text = error.to_string();
                assert!(error.is_retryable() && text.contains("entry 1") && text.contains("ghost-"), "{text}");
                assert!(text.contains(&format!("ledger {ledger}")), "{text}");
            }
        }
    });
}

/// A ledger that is deleted, and dropped by its bookies, while somebody reads it.
#[test]
fn a_ledger_deleted_under_its_reader_is_gone() {
    run(async {
        let cluster = cluster(3, (3, 3, 2)).await;
        let (mut writer, _) = cluster.create(1).await;
        let ledger = writer.ledger();
        append(&mut *writer, 0..20);
        writer.close().await.unwrap();
        let reader = cluster.store.shard();
        let mut follower = cluster.store.follow(ledger, 0).await.unwrap();
        assert_eq!(reader.read(ledger, 0, 5, 1 << 20).await.unwrap().len(), 6);
        assert_eq!(follower.next(1).await.unwrap().len(), 1);
        cluster.shard.delete(ledger).await.unwrap();
        cluster.bookies.iter().for_each(|(_, bookie)| bookie.ledgers.borrow_mut().clear());
        let error = reader.read(ledger, 6, 10, 1 << 20).await.unwrap_err();
        assert!(matches!(error, ReadError::NoLedger(gone) if gone == ledger), "{error}");
        let error = follower.next(1).await.unwrap_err();
        assert!(matches!(error, ReadError::NoLedger(gone) if gone == ledger), "{error}");
    });
}

/// The metadata store is away: whoever needs it is told so, with the ledger. Appends to a ledger at work go on.
#[test]
fn a_lost_metadata_session_is_told_to_who_needs_it() {
    run(async {
        let cluster = cluster(3, (3, 3, 2)).await;
        let (mut writer, _) = cluster.create(1).await;
        let ledger = writer.ledger();
        append(&mut *writer, 0..3);
        writer.close().await.unwrap();
        let is_away = Arc::new(AtomicBool::new(false));
        let away = Arc::clone(&is_away);
        let fate = move |_: Call<'_>| if away.load(Ordering::Relaxed) { Fate::Refused } else { Fate::Done };
        let metadata = Arc::new(FaultyStore::new(Arc::new(cluster.metadata.open_session()), fate));
        let config = Config::new(Quorum::new(3, 3, 2).unwrap());
        let store = BookKeeperStore::open(config, metadata, SystemClock::shared()).await.unwrap();
        let (shard, sink) = (store.shard(), Rc::new(Recorder::default()));
        let options = CreateOptions::default();
        let mut at_work = shard.create(Epoch(1), options, Rc::clone(&sink) as _).await.unwrap();
        // Until every bookie is known to hold an entry, appends need the store too.
        for entry in 0..3 {
            append(&mut *at_work, entry..entry + 1);
            sink.advanced_to(entry).await;
            while store.metrics().bookies().iter().any(|(_, bookie)| bookie.adds.done.count() <= entry) {
                tokio::task::yield_now().await;
            }
        }
        is_away.store(true, Ordering::Relaxed);
        append(&mut *at_work, 3..10);
        sink.advanced_to(9).await;
        let read = shard.read(ledger, 0, 2, 1).await.unwrap_err().to_string();
        let recovered = shard.recover(ledger, Epoch(2)).await.unwrap_err().to_string();
        for error in [read, recovered] {
            assert!(error.contains(&format!("ledger {ledger}:")) && error.contains("the session is lost"), "{error}");
        }
        let created = shard.create(Epoch(1), options, Rc::new(Recorder::default())).await.err().unwrap();
        assert!(created.is_retryable() && created.to_string().contains("the session is lost"), "{created}");
        let closed = at_work.close().await.unwrap_err().to_string();
        assert!(closed.contains("the session is lost"), "{closed}");
    });
}

/// C48: a reader beside the writer sees what is acknowledged, once, and the end.
#[test]
fn c48_a_follower_sees_nothing_too_early() {
    run(async {
        let cluster = cluster(3, (3, 3, 2)).await;
        let (mut writer, sink) = cluster.create(1).await;
        let ledger = writer.ledger();
        let mut follower = cluster.store.follow(ledger, 2).await.unwrap();
        append(&mut *writer, 0..5);
        sink.advanced_to(4).await;
        append(&mut *writer, 5..6);
        let mut seen = Vec::new();
        while seen.len() < 3 {
            seen.extend(follower.next(1 << 20).await.unwrap().into_iter().map(|entry| entry.id));
        }
        assert_eq!(seen, [2, 3, 4]);
        assert_eq!(writer.close().await.unwrap().last, Some(5));
        assert_eq!(follower.next(1).await.unwrap()[0].id, 5);
        assert_eq!(follower.next(1).await.unwrap(), []);
    });
}
