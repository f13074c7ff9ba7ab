//! Random values without a system call per request.

use std::cell::RefCell;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use uuid::Uuid;

thread_local! {
    static GENERATOR: RefCell<StdRng> = RefCell::new(seed_from_system());
}

fn seed_from_system() -> StdRng {
    let mut seed = [0; 32];
    seed.chunks_mut(16).for_each(|half| half.copy_from_slice(Uuid::new_v4().as_bytes()));
    StdRng::from_seed(seed)
}

/// Returns a version 4 UUID.
pub(crate) fn id() -> Uuid {
    uuid::Builder::from_random_bytes(GENERATOR.with_borrow_mut(Rng::random::<u128>).to_ne_bytes()).into_uuid()
}

/// Returns a number between -1 and 1.
pub(crate) fn spread() -> f64 {
    GENERATOR.with_borrow_mut(|generator| generator.random_range(-1.0..=1.0))
}
