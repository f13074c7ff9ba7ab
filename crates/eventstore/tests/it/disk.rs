//! The real ledger store on a simulated disk that can lose power.

use std::path::PathBuf;
use std::sync::Arc;

use plerion_clock::ManualClock;
use plerion_eventstore::{Backend, Config, EmbeddedConfig};
use plerion_ledger::disk::sim::Machine;
use plerion_ledger::{Epoch, embedded};
use plerion_managed_log::records::Storage;
use plerion_metadata::MemoryStore;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use tempfile::TempDir;

pub(crate) struct Disk {
    pub(crate) machine: Machine,
    pub(crate) clock: Arc<ManualClock>,
    metadata: Arc<MemoryStore>,
    directory: TempDir,
    epoch: u64,
}

impl Disk {
    pub(crate) fn new() -> Self {
        Self {
            machine: Machine::default(),
            clock: ManualClock::starting_at(1_700_000_000_000),
            metadata: Arc::new(MemoryStore::new()),
            directory: tempfile::tempdir().unwrap(),
            epoch: 0,
        }
    }

    pub(crate) fn index_path(&self) -> PathBuf {
        self.directory.path().join("index")
    }

    /// Reboots, losing some of what was not synced. The index is flushed often, so that tests cross its layers.
    pub(crate) fn boot(&mut self) -> Config {
        self.epoch += 1;
        self.machine.reboot(&mut SmallRng::seed_from_u64(self.epoch));
        let small = embedded::Config {
            segment_bytes: 1 << 20,
            first_segment_bytes: 256 << 10,
            reserve_bytes: 64 << 10,
            prepare_rate: 0,
            ..embedded::Config::default()
        };
        let ledgers = embedded::EmbeddedStore::open(small, self.machine.disk(), self.clock.clone()).unwrap();
        let storage = Storage {
            ledgers: Arc::new(move || ledgers.shard()),
            metadata: self.metadata.clone(),
            clock: self.clock.clone(),
            epoch: Epoch(self.epoch),
        };
        let mut config = EmbeddedConfig::new(storage, self.index_path());
        config.index_flush_events = 17;
        Config::new(Backend::Embedded(config))
    }
}
