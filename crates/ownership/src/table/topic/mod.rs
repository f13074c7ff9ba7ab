//! The table on a topic, as Pulsar keeps it: a message for each record, with the unit as its key.
//!
//! The leader serves the topic and is the only one that writes to it, so that a record is compared with the one it replaces
//! before it is stored, and whoever loses is told at once. The other brokers ask the leader, by [`TopicTable`].

mod history;
mod numbers;
mod records;
mod request;
mod sequencer;
mod sync;

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use plerion_placement::BundleName;
use plerion_placement::service_unit::{ServiceUnitRecord, Storage};

pub use history::Place;
pub use records::{Message, stands};
pub use request::{News, Request, Response, Stored};
pub use sequencer::{Journal, JournalError, Sequencer};

use super::{Change, Put, TableError, TableStore, check_name, check_step, codec};
use crate::row::Row;

/// The topic.
pub const TOPIC: &str = "persistent://pulsar/system/loadbalancer-service-unit-state";

/// Before a leader that did not answer is asked again for changes.
const RETRY: Duration = Duration::from_millis(50);

/// The way to the leader.
pub trait Leader: Send + Sync + 'static {
    /// Has the leader answer a request. `None` without an answer in time: what was asked may be done nevertheless.
    fn ask(&self, request: Request) -> BoxFuture<'_, Option<Response>>;
}

/// The table as a broker sees it whose leader keeps it on the topic.
pub struct TopicTable<L>(Arc<L>);

impl<L: Leader> TopicTable<L> {
    /// The table of whoever `leader` leads to.
    #[must_use]
    pub fn new(leader: L) -> Self {
        Self(Arc::new(leader))
    }

    async fn read(&self, request: Request) -> Result<Response, TableError> {
        match self.0.ask(request).await {
            Some(Response::Unavailable(why)) => Err(TableError::Unavailable(why)),
            Some(response) => Ok(response),
            None => Err(TableError::Unavailable("the leader did not respond".into())),
        }
    }

    async fn write(
        &self,
        unit: &BundleName,
        expected: Option<&Row>,
        record: Option<&ServiceUnitRecord>,
    ) -> Result<Put, TableError> {
        check_name(unit)?;
        check_step(unit, expected, record)?;
        let nothing = serde_json::Map::new();
        let value = record.map(|record| codec::encode(record, expected.map_or(&nothing, |row| &row.extra)));
        let value = value.transpose().map_err(|error| malformed(unit, &error.to_string()))?;
        let expected = expected.map(|row| row.token);
        let put = Request::Put { unit: unit.clone(), expected, value: value.map(Into::into) };
        match self.0.ask(put).await {
            Some(Response::Accepted(Some(stored))) => Ok(Put::Accepted(row(unit, &stored)?)),
            Some(Response::Accepted(None)) => Ok(Put::Lost(None)),
            Some(Response::Lost(stored)) => Ok(Put::Lost(stored.map(|stored| row(unit, &stored)).transpose()?)),
            Some(Response::Unavailable(why)) => Err(TableError::Unavailable(why)),
            _ => Err(TableError::Unknown { unit: unit.clone() }),
        }
    }
}

fn malformed(unit: &BundleName, why: &str) -> TableError {
    TableError::Malformed { unit: unit.clone(), why: why.into() }
}

fn row(unit: &BundleName, stored: &Stored) -> Result<Row, TableError> {
    stored.row().ok_or_else(|| malformed(unit, "unexpected message from the leader"))
}

fn rows(stored: Vec<(BundleName, Stored)>) -> Vec<(BundleName, Row)> {
    stored.into_iter().filter_map(|(unit, stored)| Some((unit, stored.row()?))).collect()
}

fn unexpected() -> TableError {
    TableError::Unavailable("unexpected response from the leader".into())
}

impl<L: Leader> TableStore for TopicTable<L> {
    fn storage(&self) -> Storage {
        Storage::SystemTopic
    }

    fn load(&self, _partition: u32) -> BoxFuture<'_, Result<Vec<(BundleName, Row)>, TableError>> {
        async {
            match self.read(Request::Load).await? {
                Response::All(_, all) => Ok(rows(all)),
                _ => Err(unexpected()),
            }
        }
        .boxed()
    }

    fn get<'a>(&'a self, unit: &'a BundleName) -> BoxFuture<'a, Result<Option<Row>, TableError>> {
        async {
            check_name(unit)?;
            match self.read(Request::Get(unit.clone())).await? {
                Response::Row(stored) => stored.map(|stored| row(unit, &stored)).transpose(),
                _ => Err(unexpected()),
            }
        }
        .boxed()
    }

    fn put<'a>(
        &'a self,
        unit: &'a BundleName,
        expected: Option<&'a Row>,
        record: Option<&'a ServiceUnitRecord>,
    ) -> BoxFuture<'a, Result<Put, TableError>> {
        self.write(unit, expected, record).boxed()
    }

    /// Begins with all rows, and so it does again when another broker leads.
    fn watch(&self, _partition: u32) -> BoxFuture<'_, Result<BoxStream<'static, Change>, TableError>> {
        let following = stream::unfold((Arc::clone(&self.0), None), |(leader, mut place)| async move {
            loop {
                match leader.ask(Request::Follow(place)).await {
                    Some(Response::All(next, all)) => {
                        return Some((vec![Change::All(rows(all))], (leader, Some(next))));
                    }
                    Some(Response::Changes(next, changes)) => {
                        let changes = changes.into_iter().map(News::change).collect();
                        return Some((changes, (leader, Some(next))));
                    }
                    // It may be another one, who begins with everything.
                    _ => place = None,
                }
                tokio::time::sleep(RETRY).await;
            }
        });
        async { Ok(following.flat_map(stream::iter).boxed()) }.boxed()
    }
}
