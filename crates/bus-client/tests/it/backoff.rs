//! Reconnect delays.

use std::time::Duration;

use plerion_bus_client::Backoff;

fn backoff(base_ms: u64, max_ms: u64, jitter: f64) -> Option<Backoff> {
    Backoff::new(Duration::from_millis(base_ms), Duration::from_millis(max_ms), jitter).ok()
}

#[test]
fn t36_t39_t41_t42_delay_doubles_up_to_the_maximum() {
    let backoff = backoff(100, 800, 0.0).unwrap();
    let delays = [0, 1, 2, 3, 4, 5, 100, u32::MAX].map(|attempt| backoff.delay(attempt).unwrap().as_millis());
    assert_eq!(delays, [100, 100, 200, 400, 800, 800, 800, 800]);
}

#[test]
fn t37_jitter_spreads_within_its_bounds() {
    let backoff = backoff(1000, 30_000, 0.2).unwrap();
    let mut delays = [(); 500].map(|()| backoff.delay(1).unwrap().as_millis());
    delays.sort_unstable();
    assert!(matches!(delays, [800..900, .., 1100..=1200]));
}

#[test]
fn t38_gives_up_after_the_last_attempt() {
    assert_eq!([3, 4].map(|attempt| Backoff::default().max_attempts(3).delay(attempt).is_some()), [true, false]);
}

#[test]
fn t40_invalid_parameters_are_rejected() {
    assert_eq!([backoff(0, 1, 0.0), backoff(2, 1, 0.0), backoff(1, 2, 1.5), backoff(1, 2, f64::NAN)], [None; 4]);
}
