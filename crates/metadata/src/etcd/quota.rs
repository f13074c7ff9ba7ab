//! Warns before etcd's database reaches its quota, at which it rejects all writes.

use std::sync::Arc;
use std::time::Duration;

use super::lease::Link;
use super::message::{StatusRequest, StatusResponse};
use super::rows::unsigned;
use super::servers::Servers;

const STATUS: &str = "/etcdserverpb.Maintenance/Status";
const CHECK_INTERVAL: Duration = Duration::from_secs(300);
/// The default of `--quota-backend-bytes`. etcd 3.4 does not report its quota to clients.
const DEFAULT_QUOTA_BYTES: u64 = 2 << 30;
const WARNING_PERCENT: u64 = 80;

/// Checks the database size periodically until `link` is dropped.
pub(super) fn monitor(link: &Link, quota_bytes: Option<u64>) {
    let (servers, end) = (Arc::clone(&link.servers), link.end());
    tokio::spawn(async move {
        tokio::select! {
            () = end => {}
            () = run(&servers, quota_bytes.unwrap_or(DEFAULT_QUOTA_BYTES)) => {}
        }
    });
}

async fn run(servers: &Servers, quota_bytes: u64) {
    loop {
        let status = servers.read::<_, StatusResponse>(STATUS, StatusRequest {}).await;
        match status.map(|status| unsigned(status.db_size)) {
            Ok(size_bytes) if size_bytes >= quota_bytes / 100 * WARNING_PERCENT => tracing::warn!(
                event = "etcd_quota_low",
                size_bytes,
                quota_bytes,
                "etcd is close to its storage quota; set --auto-compaction-retention and run `etcdctl defrag`"
            ),
            Ok(_) => {}
            Err(error) => tracing::debug!(?error, "failed to read the size of the etcd database"),
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}
