//! Deletion marks that another broker can take over after a crash.

use futures::TryStreamExt;

use super::{PARTITIONED_ROOT, PartitionedTopic, Topics};
use crate::names::TopicName;
use crate::rows::PAGE;
use crate::{Error, Result};

/// The key in [`PartitionedTopic::other`] that records when a broker claimed the deletion.
pub(super) const CLAIMED_AT: &str = "deletionClaimedAtMs";

impl PartitionedTopic {
    /// Returns the time of the last [`Topics::claim_deletion`], in milliseconds since 1970.
    pub fn deletion_claimed_at(&self) -> Option<u64> {
        self.other.get(CLAIMED_AT)?.as_u64()
    }
}

impl Topics {
    /// Marks a partitioned topic as deleted and records the time. Fails with [`Error::Conflict`] if it is no longer
    /// as `expected`, so that only one of several brokers proceeds.
    pub async fn claim_deletion(&self, topic: &TopicName, expected: &PartitionedTopic, now_ms: u64) -> Result<()> {
        let claim = |stored: &mut PartitionedTopic| {
            if stored != expected {
                return Err(Error::Conflict { what: format!("partitioned topic {topic}") });
            }
            stored.deleted = true;
            stored.other.insert(CLAIMED_AT.to_owned(), now_ms.into());
            Ok(())
        };
        self.update_partitioned(topic, claim).await.map(drop)
    }

    /// Lists the partitioned topics of all namespaces that are marked as deleted. Unreadable records are not listed.
    pub async fn list_marked(&self) -> Result<Vec<(TopicName, PartitionedTopic)>> {
        let mut marked = Vec::new();
        let mut pages = self.store.scan_pages(PARTITIONED_ROOT, PAGE);
        while let Some(page) = pages.try_next().await.map_err(|error| Error::of_store(error, "partitioned topics"))? {
            marked.extend(page.iter().filter_map(|(path, record)| parse_marked(path, &record.value)));
        }
        Ok(marked)
    }
}

fn parse_marked(path: &str, record: &[u8]) -> Option<(TopicName, PartitionedTopic)> {
    let topic = serde_json::from_slice(record).ok().filter(|topic: &PartitionedTopic| topic.deleted)?;
    Some((TopicName::from_log_name(path.strip_prefix(PARTITIONED_ROOT)?.strip_prefix('/')?).ok()?, topic))
}
