//! Opening the file of an embedded store.

use std::fs::{File, OpenOptions, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use super::device::Blocks;

/// The version of the file's contents that this program writes.
pub const FORMAT_VERSION: u64 = 1;

/// Size of a database's pages in bytes.
const PAGE: usize = 4096;
/// How many bytes at the beginning of the first one say that it is a database.
const MAGIC: usize = 9;
/// How long a database is made, in bytes.
const FRESH: u64 = 18 * PAGE as u64;

/// Why a store could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The file cannot be opened or created.
    #[error("failed to open the metadata file {}: {source}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// What the operating system says.
        source: io::Error,
    },
    /// Another process has the store open.
    #[error("the metadata file {} is in use by another process", path.display())]
    InUse {
        /// The file.
        path: PathBuf,
    },
    /// The file was written by a program that keeps its rows differently.
    #[error(
        "the metadata file has format {found}, this release supports format {supported}; use the release that wrote it"
    )]
    UnsupportedFormat {
        /// The file's format version.
        found: u64,
        /// The one format version this program can open.
        supported: u64,
    },
    /// The file's contents are damaged, or the disk fails.
    #[error("failed to read the metadata file: {0}")]
    Database(Box<redb::Error>),
    /// A row needed at start cannot be understood.
    #[error(transparent)]
    Row(#[from] crate::Error),
}

impl<E: Into<redb::Error>> From<E> for OpenError {
    fn from(error: E) -> Self {
        Self::Database(Box::new(error.into()))
    }
}

/// Opens or creates the file and locks it for as long as it is open.
pub(super) fn open_file(path: &Path) -> Result<File, OpenError> {
    let failed = |source| OpenError::File { path: path.to_owned(), source };
    let file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path).map_err(failed)?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(OpenError::InUse { path: path.to_owned() }),
        Err(TryLockError::Error(source)) => Err(failed(source)),
    }
}

/// Empties a file that a crash or a full disk left before it was a database, and which would be refused for ever. The
/// magic number is written last, when there is nothing yet but the first page. In a longer file there was more, or was to be.
pub(super) fn clear_unfinished(blocks: &dyn Blocks) -> io::Result<()> {
    let len = blocks.len()?;
    if len > FRESH {
        return Ok(());
    }
    let mut bytes = vec![0; len as usize];
    blocks.read(0, &mut bytes)?;
    let is_unfinished = bytes.iter().enumerate().all(|(at, byte)| *byte == 0 || (MAGIC..PAGE).contains(&at));
    if is_unfinished { blocks.set_len(0) } else { Ok(()) }
}
