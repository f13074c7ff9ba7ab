//! A store whose revisions are shifted by a constant.

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryFutureExt, TryStreamExt};

use crate::{
    Expect, MetadataStore, Notification, Pages, PutOptions, Record, Result, SessionEvents, SharedMetadataStore, Stat,
    Watch, Written,
};

/// Adds a base to every revision of a store. Revisions restart when records are copied to another server; a base keeps
/// them increasing for callers that use them as epochs.
pub struct RebasedStore {
    store: SharedMetadataStore,
    base: u64,
}

impl RebasedStore {
    /// Wraps `store`, sharing its session.
    pub fn new(store: SharedMetadataStore, base: u64) -> Self {
        Self { store, base }
    }

    fn stat(&self, stat: Stat) -> Stat {
        let [created, modified] = [stat.created, stat.modified].map(|revision| revision.saturating_add(self.base));
        Stat { created, modified, ..stat }
    }

    fn record(&self, record: Record) -> Record {
        Record { stat: self.stat(record.stat), ..record }
    }

    fn page(&self, page: Vec<(String, Record)>) -> Vec<(String, Record)> {
        page.into_iter().map(|(path, record)| (path, self.record(record))).collect()
    }
}

impl MetadataStore for RebasedStore {
    fn get<'a>(&'a self, path: &'a str) -> BoxFuture<'a, Result<Option<Record>>> {
        self.store.get(path).map_ok(|found| found.map(|record| self.record(record))).boxed()
    }

    fn put<'a>(
        &'a self,
        path: &'a str,
        value: Bytes,
        expect: Expect,
        options: PutOptions,
    ) -> BoxFuture<'a, Result<Written>> {
        let put = self.store.put(path, value, expect, options);
        put.map_ok(|written| Written { stat: self.stat(written.stat), ..written }).boxed()
    }

    fn delete<'a>(&'a self, path: &'a str, expect: Expect) -> BoxFuture<'a, Result<()>> {
        self.store.delete(path, expect)
    }

    fn children<'a>(&'a self, path: &'a str) -> BoxFuture<'a, Result<Vec<String>>> {
        self.store.children(path)
    }

    fn children_page<'a>(
        &'a self,
        path: &'a str,
        after: Option<&'a str>,
        limit: usize,
    ) -> BoxFuture<'a, Result<Vec<String>>> {
        self.store.children_page(path, after, limit)
    }

    fn scan<'a>(
        &'a self,
        path: &'a str,
        after: Option<&'a str>,
        limit: usize,
    ) -> BoxFuture<'a, Result<Vec<(String, Record)>>> {
        self.store.scan(path, after, limit).map_ok(|page| self.page(page)).boxed()
    }

    fn scan_pages<'a>(&'a self, path: &'a str, page_size: usize) -> Pages<'a> {
        self.store.scan_pages(path, page_size).map_ok(|page| self.page(page)).boxed()
    }

    fn watch<'a>(&'a self, path: &'a str) -> BoxFuture<'a, Result<Watch>> {
        let base = self.base;
        let shift = move |event: Notification| Notification { revision: event.revision.saturating_add(base), ..event };
        self.store.watch(path).map_ok(move |watch| watch.map(shift).boxed()).boxed()
    }

    fn session_events(&self) -> SessionEvents {
        self.store.session_events()
    }

    fn draw<'a>(&'a self, path: &'a str) -> BoxFuture<'a, Result<String>> {
        self.store.draw(path)
    }
}
