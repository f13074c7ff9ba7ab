//! Replays conversations that were recorded between Evento 2.4.5 Java services and Evento's own server.

mod player;
mod script;

use rand::SeedableRng;
use rand::rngs::SmallRng;

use self::player::Player;

#[tokio::test]
async fn recorded_conversations_get_the_recorded_responses() {
    Player::default().play(script::parse(script::RECORDING)).await;
}

/// Set `PLERION_REPLAY_SEEDS` to try more variations.
#[tokio::test]
async fn redrawn_and_interleaved_conversations_get_the_same_responses() {
    for seed in 0..std::env::var("PLERION_REPLAY_SEEDS").map_or(2, |count| count.parse().unwrap()) {
        println!("seed {seed}");
        let mut rng = SmallRng::seed_from_u64(seed);
        let mut steps = script::redraw(&mut rng);
        script::interleave(&mut steps, &mut rng);
        Player::default().play(steps).await;
    }
}
