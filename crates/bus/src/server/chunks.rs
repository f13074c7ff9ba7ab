//! Reads large responses from a partition's log, wherever that is. The reader asks for one chunk at a time, so a slow
//! caller costs no memory and a move in the middle of a response only delays it.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use plerion_managed_log::records::Blob;

use super::peers::ChunkError;
use super::shared::Shared;
use crate::message::{Millis, Name};
use crate::partition::bundle_name;

const RETRY_DELAY: Duration = Duration::from_millis(10);
/// How long a failing read is retried. The connection's other messages wait meanwhile.
const READ_ERROR_RETRY_MS: Millis = 5_000;
/// After this long the caller's connection is closed, and its next one gets the response again.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Reads one chunk. The inner error is the log's.
pub(super) async fn read(
    shared: &Shared,
    partition: usize,
    location: &Bytes,
    index: usize,
) -> io::Result<Result<Bytes, Name>> {
    let reading = async {
        loop {
            let result = match shared.peers.get() {
                Some(peers) if shared.log(partition).is_none() => {
                    match shared.cluster(|cluster| cluster.owner_of(partition)) {
                        Some(owner) => peers.read_chunk(owner, partition, location.clone(), index).await,
                        None => Err(ChunkError::Unavailable),
                    }
                }
                _ => read_local(shared, partition, location.clone(), index).await,
            };
            match result {
                Ok(chunk) => return Ok(chunk),
                Err(ChunkError::Unreadable(cause)) => return Err(cause),
                Err(ChunkError::Unavailable) => tokio::time::sleep(RETRY_DELAY).await,
            }
        }
    };
    Ok(tokio::time::timeout(READ_TIMEOUT, reading).await?)
}

pub(super) async fn read_local(
    shared: &Shared,
    partition: usize,
    location: Bytes,
    index: usize,
) -> Result<Bytes, ChunkError> {
    let blob = Blob::decode(location).ok_or_else(|| ChunkError::Unreadable("invalid location".into()))?;
    let retry_until = shared.now() + READ_ERROR_RETRY_MS;
    loop {
        let log = shared.log(partition).ok_or(ChunkError::Unavailable)?;
        match log.read_chunk(&blob, index).await {
            Ok(chunk) => return Ok(chunk),
            Err(_) if log.failure().is_some() && shared.peers.get().is_some() => return Err(ChunkError::Unavailable),
            Err(error) if error.is_retryable() && shared.now() < retry_until => {
                log_event!(debug, "stored_response_read_retry", partition = bundle_name(partition), %error);
                tokio::time::sleep(RETRY_DELAY).await;
            }
            Err(error) => return Err(ChunkError::Unreadable(error.to_string().into())),
        }
    }
}
