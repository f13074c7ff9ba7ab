//! Which store a cluster keeps its table in.

use bytes::Bytes;
use plerion_metadata::{Error, Expect, MetadataStore, PutOptions, SharedMetadataStore, put_settled};
use plerion_placement::BrokerId;
use serde::{Deserialize, Serialize};

use super::metadata::ROOT;
use crate::row::{Epoch, epoch_at};

/// The row that says where the table is, and who leads the cluster where the leader keeps it.
pub const HOME: &str = "/plerion/service-unit-table";

/// Where the records are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Home {
    /// In the metadata store.
    MetadataStore,
    /// On the topic.
    SystemTopic,
    /// In the metadata store, and copied to the topic: brokers may use either.
    Both,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Written {
    home: Home,
    #[serde(skip_serializing_if = "Option::is_none")]
    leader: Option<BrokerId>,
}

impl Written {
    fn bytes(&self) -> Bytes {
        // Two names have no way to fail.
        serde_json::to_vec(self).unwrap_or_default().into()
    }
}

impl Home {
    /// Where the table is. A cluster that has none yet gets it where `wanted`, and one from before this was written down has it
    /// in the metadata store.
    ///
    /// # Errors
    /// Those of the store.
    pub async fn settle(store: &dyn MetadataStore, wanted: Self) -> Result<Self, Error> {
        loop {
            if let Some((written, _)) = read(store).await? {
                return Ok(written.home);
            }
            let is_new = store.scan(ROOT, None, 1).await?.is_empty();
            let home = if is_new { wanted } else { Self::MetadataStore };
            let first = Written { home, leader: None }.bytes();
            match store.put(HOME, first, Expect::Absent, PutOptions::PERSISTENT).await {
                Ok(_) => return Ok(home),
                Err(error) if error.is_conflict() => {}
                Err(error) => return Err(error),
            }
        }
    }
}

async fn read(store: &dyn MetadataStore) -> Result<Option<(Written, u64)>, Error> {
    let Some(row) = store.get(HOME).await? else { return Ok(None) };
    match serde_json::from_slice(&row.value) {
        Ok(written) => Ok(Some((written, row.stat.version))),
        Err(_) => Err(Error::Corrupt { path: HOME.to_owned(), why: "invalid location of the service unit table" }),
    }
}

/// The right of a leader to say where the table is. Whoever leads next takes it away.
pub struct Seat {
    store: SharedMetadataStore,
    leader: BrokerId,
    home: Home,
    /// Of the row; `None` after a write of which nobody knows whether it happened.
    version: Option<u64>,
}

impl Seat {
    /// Takes the seat for `leader`. Also gives an epoch that is greater than all before.
    ///
    /// # Errors
    /// Those of the store.
    pub async fn take(store: SharedMetadataStore, leader: BrokerId) -> Result<(Self, Epoch), Error> {
        loop {
            let home = Home::settle(&*store, Home::MetadataStore).await?;
            let Some((written, version)) = read(&*store).await? else { continue };
            let mut seat = Self { store: store.clone(), leader: leader.clone(), home, version: Some(version) };
            match seat.write(written.home).await {
                Ok(epoch) => return Ok((seat, epoch)),
                Err(error) if error.is_conflict() => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Where the table is.
    #[must_use]
    pub fn home(&self) -> Home {
        self.home
    }

    /// Says where the table is. Gives an epoch that is greater than all before.
    ///
    /// # Errors
    /// Those of the store; a conflict if another broker leads by now.
    pub async fn write(&mut self, home: Home) -> Result<Epoch, Error> {
        let version = match self.version {
            Some(version) => version,
            None => match read(&*self.store).await? {
                Some((written, version)) if written.leader.as_ref() == Some(&self.leader) => version,
                found => {
                    let found = found.map(|(_, version)| version);
                    return Err(Error::BadVersion { path: HOME.to_owned(), expected: Expect::Version(0), found });
                }
            },
        };
        let value = Written { home, leader: Some(self.leader.clone()) }.bytes();
        let expect = Expect::Version(version);
        match put_settled(&*self.store, HOME, value, expect, PutOptions::PERSISTENT).await {
            Ok(written) => {
                self.version = Some(written.stat.version);
                self.home = home;
                Ok(epoch_at(written.stat.modified))
            }
            Err(error) => {
                if matches!(error, Error::UnknownOutcome { .. }) {
                    self.version = None;
                }
                Err(error)
            }
        }
    }
}
