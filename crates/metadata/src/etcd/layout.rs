//! The two mappings from paths to etcd keys.

use crate::key;

/// How a path becomes a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    /// NUL replaces each slash, so that keys sort as a tree and can be paged. Used for Plerion's own records.
    Tree,
    /// The key is the path, as in Pulsar's metadata driver. Used for the records that bookies share.
    Plain,
}

impl Layout {
    /// Returns the key of a valid path; the root's key is empty.
    pub(super) fn encode(self, path: &str) -> String {
        match self {
            Self::Tree => key::encode(path),
            Self::Plain => path.trim_end_matches('/').to_owned(),
        }
    }

    /// Returns the half-open range of the keys below `key`.
    pub(super) fn descendants(self, key: &str) -> (String, String) {
        match self {
            Self::Tree => (key::below_start(key), key::below_end(key)),
            // '0' is the character after '/'.
            Self::Plain => (format!("{key}/"), format!("{key}0")),
        }
    }

    /// Returns the key whose version numbers the sequential children of `parent`.
    pub(super) fn counter(self, parent: String) -> String {
        match self {
            // No record's key has this prefix.
            Self::Tree => format!("\u{2}{parent}"),
            // Pulsar counts on the parent itself; using the same counter keeps ledger IDs unique among all clients.
            Self::Plain if parent.is_empty() => "/".to_owned(),
            Self::Plain => parent,
        }
    }
}
