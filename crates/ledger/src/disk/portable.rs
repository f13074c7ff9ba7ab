//! Fallbacks for Unix systems other than Linux: buffered writes, no preallocation and no cache hints.
//!
//! Durability comes from [`File::sync_data`] on every platform; on macOS that is `F_FULLFSYNC`.

use std::fs::File;
use std::io;

pub(super) fn open_direct(_: &File) -> Option<File> {
    None
}

pub(super) fn preallocate(_: &File, _length: u64) -> io::Result<()> {
    Ok(())
}

pub(super) fn prefetch(_: &File, _offset: u64, _length: u64) {}

pub(super) fn evict(_: &File, _offset: u64, _length: u64) {}
