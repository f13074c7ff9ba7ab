//! Linux-only file operations. They affect speed and space reservation, never durability.

use std::fs::File;
use std::io;
use std::num::NonZeroU64;
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;

use rustix::fs::{Advice, FallocateFlags, OFlags, fadvise, fallocate};
use rustix::io::Errno;

/// Reopens `file` for direct I/O, if the file system supports it.
pub(super) fn open_direct(file: &File) -> Option<File> {
    // By descriptor, because the file may have been renamed.
    let path = format!("/proc/self/fd/{}", file.as_raw_fd());
    File::options().read(true).write(true).custom_flags(OFlags::DIRECT.bits().cast_signed()).open(path).ok()
}

/// Allocates the first `length` bytes, if the file system supports it.
pub(super) fn preallocate(file: &File, length: u64) -> io::Result<()> {
    match fallocate(file, FallocateFlags::empty(), 0, length) {
        Err(Errno::OPNOTSUPP | Errno::NOSYS) => Ok(()),
        other => Ok(other?),
    }
}

/// Asks the kernel to read a range ahead. An ignored hint costs only time.
pub(super) fn prefetch(file: &File, offset: u64, length: u64) {
    let _ = fadvise(file, offset, NonZeroU64::new(length), Advice::WillNeed);
}

/// Asks the kernel to drop a range from the page cache. An ignored hint costs only reclaimable memory.
pub(super) fn evict(file: &File, offset: u64, length: u64) {
    let _ = fadvise(file, offset, NonZeroU64::new(length), Advice::DontNeed);
}
