use plerion_test_log::Log;

use super::admission::{Admission, Decision};
use super::cluster::{ClusterRegistry, Pick, Readiness};
use super::connections::ConnectionRegistry;
use crate::config::{Capacity, PickStrategy};
use crate::event::EventBus;
use crate::message::{Incarnation, SessionId};

fn local(number: u64) -> SessionId {
    SessionId(number, Incarnation::SINGLE)
}

/// Returns how often each of three nodes is picked, when node `n` has `n` requests in flight.
fn picks(strategy: PickStrategy) -> [usize; 3] {
    let (mut cluster, mut picks) = (ClusterRegistry::new(strategy, 1), [0; 3]);
    for session in [2, 0, 1].map(local) {
        cluster.register(session, ["A"]);
        cluster.set_readiness(session, Readiness::Ready);
    }
    for _ in 0..1_000 {
        let Pick::Node(session) = cluster.pick("A", |session| session.0 as usize) else { panic!("no pick") };
        picks[session.0 as usize] += 1;
    }
    picks
}

#[test]
fn r05_r06_pick_strategies() {
    assert_eq!(picks(PickStrategy::First), [1_000, 0, 0]);
    assert!(picks(PickStrategy::Random).iter().all(|count| *count > 250));
    assert!(matches!(picks(PickStrategy::LeastInFlight), [600..750, _, 0]));
}

#[test]
fn r01_r02_r04_r07_cluster_registry_follows_registrations() {
    let (mut cluster, [one, two]) = (ClusterRegistry::new(PickStrategy::First, 1), [1, 2].map(local));
    cluster.register(one, ["A", "B", "B", "old"]);
    cluster.register(two, ["A"]);
    assert_eq!(["A", "B", "C"].map(|name| cluster.handler_count(name)), [2, 1, 0]);
    assert_eq!(["A", "C"].map(|name| cluster.pick(name, |_| 0)), [Pick::None; 2]);
    cluster.set_readiness(one, Readiness::Ready);
    cluster.register(one, ["A", "B", "C"]);
    assert_eq!(["C", "old"].map(|name| cluster.pick(name, |_| 0)), [Pick::Node(one), Pick::None]);
    assert_eq!([two, one].map(|session| cluster.remove(session)), [0, 3]);
    assert_eq!(["A", "B", "C"].map(|name| cluster.handler_count(name)), [0; 3]);
}

#[test]
fn r13_unknown_node_cannot_be_enabled() {
    let log = Log::capture();
    let mut connections = ConnectionRegistry::default();
    assert!(!connections.set_enabled("ghost", true, &mut EventBus::default()));
    assert_eq!(connections.counts(), (0, 0));
    assert_eq!(log.count(r#"enable_unknown_node node="ghost""#), 1);
}

fn admission() -> Admission<u64> {
    let mut admission = Admission::new(Capacity { max_running: 1, queue: 1, ..Capacity::default() });
    [1, 2].into_iter().for_each(|session| admission.open(local(session)));
    admission
}

#[test]
fn queued_connections_take_turns() {
    let mut admission = admission();
    let Decision::Run(_, mut permit) = admission.submit(local(1), 10, 1) else { panic!("not admitted") };
    for request in [11, 12, 21, 22, 13] {
        admission.submit(local(request / 10), request, 1);
    }
    for expected in [11, 21, 12, 22, 13] {
        assert_eq!(admission.admit(), None);
        admission.release(permit);
        let (request, next) = admission.admit().unwrap();
        assert_eq!(request, expected);
        permit = next;
    }
}

#[test]
fn connection_that_owes_a_response_is_refused_instead_of_paused() {
    let (mut admission, session) = (admission(), local(1));
    admission.add_owed(session);
    assert!((0..5_000).any(|request| admission.submit(session, request, 1) == Decision::Refused(request)));
    assert_eq!((admission.counts().0, admission.flow_changes.len()), (2, 0));
    admission.remove_owed(session);
    assert_eq!(admission.flow_changes, [(session, true)]);
}

#[test]
fn queued_bytes_are_bounded_across_connections() {
    let mut admission = admission();
    let mut submit = |session, bytes| {
        admission.open(local(session));
        admission.submit(local(session), session, bytes)
    };
    assert!(matches!(submit(3, 200 << 20), Decision::Run(..)));
    assert!((4..9).all(|session| submit(session, 200 << 20) == Decision::Saturated));
    assert_eq!([submit(9, 200 << 20), submit(10, 1)], [Decision::Refused(9), Decision::Saturated]);
}
