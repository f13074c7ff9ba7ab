//! Listings in the plain key layout.
//!
//! Plain keys do not sort as a tree (`/a`, `/a-b`, `/a/c`), so a listing is read whole and sorted here. BookKeeper's
//! tree has at most 10,000 children per node.

use std::collections::BTreeSet;

use super::lease::Link;
use super::message::RangeRequest;
use crate::{Record, Result, key};

const KEYS_PER_REQUEST: i64 = 1_000;

impl Link {
    pub(super) async fn plain_children(&self, path: &str, after: Option<&str>, limit: usize) -> Result<Vec<String>> {
        let (start, end) = self.layout.descendants(&self.key_of(path));
        let mut from = start.clone().into_bytes();
        let mut names = BTreeSet::new();
        loop {
            let range = RangeRequest {
                key: from.clone(),
                range_end: end.clone().into_bytes(),
                limit: KEYS_PER_REQUEST,
                keys_only: true,
                ..RangeRequest::default()
            };
            let found = self.range(range).await?;
            for kv in found.kvs {
                from = [&kv.key[..], &[0]].concat();
                let Some(mut name) = std::str::from_utf8(&kv.key).ok().and_then(|key| key.strip_prefix(&start)) else {
                    continue;
                };
                if let Some((child, _)) = name.split_once('/') {
                    // Skips the rest of this child's descendants.
                    from = self.layout.descendants(&format!("{start}{child}")).1.into_bytes();
                    name = child;
                }
                if name > after.unwrap_or_default() {
                    names.insert(name.to_owned());
                }
            }
            if !found.more {
                return Ok(names.into_iter().take(limit).collect());
            }
        }
    }

    pub(super) async fn plain_scan(
        &self,
        path: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, Record)>> {
        let after = after.map(key::encode).unwrap_or_default();
        let mut records = self.scan(path, None, usize::MAX).await?;
        records.retain(|(path, _)| key::encode(path) > after);
        records.sort_by_cached_key(|(path, _)| key::encode(path));
        records.truncate(limit);
        Ok(records)
    }
}
