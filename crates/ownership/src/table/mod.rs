//! Where the records of all service units are kept.

mod codec;
mod home;
mod metadata;
pub mod topic;

use futures::future::BoxFuture;
use futures::stream::BoxStream;
use plerion_placement::BundleName;
use plerion_placement::service_unit::{ServiceUnitRecord, ServiceUnitState, Storage, accept};

pub use home::{HOME, Home, Seat};
pub use metadata::MetadataTable;

use crate::row::Row;

/// What became of a write. A writer that lost learns to whom.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Put {
    /// It stands; confirmed by the store.
    Accepted(Row),
    /// Another record came first, or the row is gone (`None`).
    Lost(Option<Row>),
}

impl Put {
    /// The row that stands.
    #[must_use]
    pub fn row(&self) -> Option<&Row> {
        match self {
            Self::Accepted(row) => Some(row),
            Self::Lost(row) => row.as_ref(),
        }
    }
}

/// What a watch of the table tells.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// The unit's record as of `revision`, `None` if it has none.
    Unit {
        /// The unit.
        unit: BundleName,
        /// Its row.
        row: Option<Row>,
        /// Store-wide revision at which this was so.
        revision: u64,
    },
    /// All rows anew: changes may have been missed before.
    All(Vec<(BundleName, Row)>),
}

/// Why the table did not answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TableError {
    /// Nothing was changed; the same call may succeed later.
    #[error("the service unit table is unavailable: {0}")]
    Unavailable(String),
    /// The write happened or did not, and reading it back could not tell: read again before anything else.
    #[error("the outcome of writing the record of {unit} is unknown")]
    Unknown {
        /// The unit.
        unit: BundleName,
    },
    /// The record may not follow the one it was to replace.
    #[error("invalid ownership transition for {unit} from {from:?} to {to:?}")]
    Illegal {
        /// The unit.
        unit: BundleName,
        /// The state it is in.
        from: ServiceUnitState,
        /// The state it was to get.
        to: ServiceUnitState,
    },
    /// What is stored is no record.
    #[error("the ownership record of {unit} is corrupt: {why}")]
    Malformed {
        /// The unit.
        unit: BundleName,
        /// What is wrong.
        why: String,
    },
    /// The name is not `tenant/namespace/0x…_0x…`.
    #[error("invalid service unit name {unit}: expected tenant/namespace/0x…_0x…")]
    Name {
        /// The name.
        unit: BundleName,
    },
}

/// Makes sure that a unit has a name that every store takes.
fn check_name(unit: &BundleName) -> Result<(), TableError> {
    metadata::path_of(unit).map(drop)
}

/// Makes sure that `record` may follow `expected`. Whoever writes knows what it replaces: no version is missing.
fn check_step(unit: &BundleName, expected: Option<&Row>, record: Option<&ServiceUnitRecord>) -> Result<(), TableError> {
    let expected = expected.map(|row| &row.record);
    if accept(expected, record, Storage::MetadataStore) {
        return Ok(());
    }
    let state = |record: Option<&ServiceUnitRecord>| record.map_or(ServiceUnitState::Init, |record| record.state);
    Err(TableError::Illegal { unit: unit.clone(), from: state(expected), to: state(record) })
}

/// The table of service units. Accepted means: read back, or answered by the store, as the record that stands.
///
/// The key space is cut into [`TableStore::partitions`] parts, each with a watch of its own; revisions compare within a
/// partition.
pub trait TableStore: Send + Sync + 'static {
    /// The kind of storage, which decides what [`plerion_placement::service_unit::accept`] takes.
    fn storage(&self) -> Storage;

    /// Number of partitions; 1 unless a store says otherwise.
    fn partitions(&self) -> u32 {
        1
    }

    /// The partition of a unit.
    fn partition_of(&self, _unit: &BundleName) -> u32 {
        0
    }

    /// All rows of a partition. A row that cannot be read is left out and logged: it must not hide the others.
    fn load(&self, partition: u32) -> BoxFuture<'_, Result<Vec<(BundleName, Row)>, TableError>>;

    /// The unit's row.
    fn get<'a>(&'a self, unit: &'a BundleName) -> BoxFuture<'a, Result<Option<Row>, TableError>>;

    /// Writes `record` if the unit's row still is `expected`; `None` deletes it.
    ///
    /// A record that may not follow `expected` is [`TableError::Illegal`] without being written. An accepted tombstone
    /// gives [`Put::Lost`] with `None`, since no row is left.
    fn put<'a>(
        &'a self,
        unit: &'a BundleName,
        expected: Option<&'a Row>,
        record: Option<&'a ServiceUnitRecord>,
    ) -> BoxFuture<'a, Result<Put, TableError>>;

    /// Every later change of a partition, in order of revisions for each unit; ends when the store is closed.
    fn watch(&self, partition: u32) -> BoxFuture<'_, Result<BoxStream<'static, Change>, TableError>>;
}
