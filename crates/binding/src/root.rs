//! Recognizes which system a metadata root belongs to.

use plerion_metadata::MetadataStore;

use crate::{Error, Mismatch};

const IDENTITY: &str = "/plerion/identity";
/// Written by every broker start of every release.
const STARTS: &str = "/plerion/starts";

/// Directories that Pulsar fills at initialization or at its first start, and Plerion only after writing its identity.
const PULSAR_DIRECTORIES: [&str; 5] =
    ["/loadbalance/brokers", "/managed-ledgers", "/admin/partitioned-topics", "/namespace", "/counters"];

/// Returns whether the cluster's identity has been created.
///
/// # Errors
/// [`Error::Metadata`] when the store fails.
pub async fn has_identity(metadata: &dyn MetadataStore) -> Result<bool, Error> {
    Ok(metadata.exists(IDENTITY).await?)
}

pub(crate) async fn was_used(metadata: &dyn MetadataStore) -> Result<bool, Error> {
    Ok(has_identity(metadata).await? || metadata.exists(STARTS).await?)
}

/// Checks, without writing, that a metadata root is not Apache Pulsar's.
///
/// # Errors
/// [`Mismatch::Pulsar`] if it is, and [`Error::Metadata`] when the store fails.
pub async fn reject_pulsar_root(metadata: &dyn MetadataStore) -> Result<(), Error> {
    for directory in PULSAR_DIRECTORIES {
        if !metadata.children_page(directory, None, 1).await?.is_empty() {
            // Checked second, because another Plerion broker may be starting on this root right now.
            return if was_used(metadata).await? { Ok(()) } else { Err(Mismatch::Pulsar(directory).into()) };
        }
    }
    Ok(())
}
