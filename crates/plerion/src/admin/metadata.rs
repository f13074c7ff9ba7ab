//! `plerion admin metadata`.

use clap::Subcommand;
use plerion_config::Settings;
use plerion_metadata::{SharedMetadataStore, StoreUrl};

use crate::data_directory::DataDirectory;
use crate::failure::Failure;
use crate::shared;

/// What to read.
#[derive(Debug, Subcommand)]
pub(super) enum Metadata {
    /// List the children of a path.
    Ls {
        /// The path, such as /admin/clusters.
        path: String,
    },
    /// Print the raw value of a record.
    Get {
        /// The path, such as /admin/clusters/standalone.
        path: String,
    },
}

/// Reads from the store that the settings name. An embedded one must not be in use by a broker.
pub(super) async fn run(settings: &Settings, what: &Metadata) -> Result<Vec<u8>, Failure> {
    let url: StoreUrl = settings.cluster.metadata_store.as_deref().unwrap_or("embedded:").parse()?;
    if url == StoreUrl::Memory {
        return Err(Failure::MetadataNotShared(url));
    }
    let data = match url {
        StoreUrl::Embedded(None) => Some(DataDirectory::existing(&settings.storage.data_directory)?),
        _ => None,
    };
    let connector = shared::connector(settings, data.as_ref().map(DataDirectory::metadata_file))?;
    read(&connector.open(&url).await?, what).await
}

async fn read(store: &SharedMetadataStore, what: &Metadata) -> Result<Vec<u8>, Failure> {
    match what {
        Metadata::Ls { path } => {
            let names = store.children(path).await?;
            Ok(names.iter().flat_map(|name| [name.as_bytes(), b"\n"].concat()).collect())
        }
        Metadata::Get { path } => match store.get(path).await? {
            Some(row) => Ok(row.value.to_vec()),
            None => Err(Failure::NoRow(path.clone())),
        },
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use plerion_metadata::{Expect, MemoryStore, PutOptions};

    use super::*;

    #[tokio::test]
    async fn rows_are_listed_and_printed_as_they_are() {
        let store: SharedMetadataStore = Arc::new(MemoryStore::new());
        for (path, value) in [("/a/b", &b"\x00\xff"[..]), ("/a/c", b"")] {
            store.put(path, value.into(), Expect::Absent, PutOptions::PERSISTENT).await.expect("written");
        }
        let ls = |path: &str| Metadata::Ls { path: path.into() };
        let get = |path: &str| Metadata::Get { path: path.into() };
        assert_eq!(read(&store, &ls("/a")).await.expect("readable"), b"b\nc\n");
        assert_eq!(read(&store, &get("/a/b")).await.expect("readable"), b"\x00\xff");
        assert!(matches!(read(&store, &get("/a/d")).await, Err(Failure::NoRow(path)) if path == "/a/d"));
        assert!(matches!(read(&store, &get("a")).await, Err(Failure::MetadataAnswer(_))));
    }
}
