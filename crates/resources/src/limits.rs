//! Size limits for names and properties.
//!
//! The limits for new objects do not apply to existing ones, which stay usable and deletable.

use crate::names::{InvalidName, TopicName};
use crate::{Error, Result};

/// The longest name that is looked up at all. URL-encoded, it still fits in one ZooKeeper request.
pub const MAX_NAME_BYTES: usize = 64 << 10;
/// The longest name of a new tenant, namespace, cluster, failure domain or anti-affinity group.
pub const MAX_ENTITY_NAME_BYTES: usize = 255;
/// The longest local name of a new topic, without its partition suffix.
pub const MAX_TOPIC_NAME_BYTES: usize = 1024;
/// The largest total size of the properties of one topic, subscription, producer or consumer.
pub const MAX_PROPERTIES_BYTES: usize = 64 << 10;

/// Counted for each property, so that the limit also bounds their number.
const PROPERTY_OVERHEAD_BYTES: usize = 8;
/// The memory that the names of all partitions of a topic may take. Topics within the other limits stay below it.
const MAX_PARTITION_LIST_BYTES: usize = 128 << 20;

/// Checks that `name`, the name of a `kind` of object, has at most `max_bytes`.
pub fn check_name_length(kind: &str, name: &str, max_bytes: usize) -> Result<(), InvalidName> {
    if name.len() > max_bytes {
        return Err(InvalidName(format!("{kind} name is too long: {} bytes, the limit is {max_bytes}", name.len())));
    }
    Ok(())
}

pub(crate) fn check_new_topic(topic: &TopicName) -> Result<(), InvalidName> {
    check_name_length("Topic", topic.base().local_name(), MAX_TOPIC_NAME_BYTES)
}

/// Checks that the names of a topic's partitions can be held in memory together.
pub fn check_partition_list(topic: &TopicName, partitions: u32) -> Result<()> {
    if topic.as_str().len().saturating_mul(partitions as usize) > MAX_PARTITION_LIST_BYTES {
        let start = topic.as_str();
        return Err(Error::invalid(format!(
            "Topic {start:.100}… has too long a name for {partitions} partitions; delete it"
        )));
    }
    Ok(())
}

/// Checks properties against [`MAX_PROPERTIES_BYTES`].
pub fn check_properties<'a>(properties: impl IntoIterator<Item = (&'a String, &'a String)>) -> Result<()> {
    let bytes: usize =
        properties.into_iter().map(|(key, value)| key.len() + value.len() + PROPERTY_OVERHEAD_BYTES).sum();
    if bytes > MAX_PROPERTIES_BYTES {
        return Err(Error::invalid(format!(
            "Properties are too large: {bytes} bytes, the limit is {MAX_PROPERTIES_BYTES}"
        )));
    }
    Ok(())
}
