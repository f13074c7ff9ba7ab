//! What a broker must be able to do with a bundle.

use std::time::Duration;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use futures::stream::LocalBoxStream;
use plerion_placement::bundle::BundleRange;
use plerion_placement::{BrokerId, BundleName};

use crate::row::Epoch;

/// Numbers what a host is asked to do, so that an answer to what is no longer wanted is told apart.
pub type TaskId = u64;

/// What a machine asks of the host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HostCommand {
    /// See [`BundleHost::export`].
    Export(TaskId, BrokerId),
    /// See [`BundleHost::stop_export`].
    StopExport,
    /// See [`BundleHost::link_next`].
    LinkNext(TaskId, Bytes),
    /// See [`BundleHost::cut`].
    Cut(TaskId),
    /// See [`BundleHost::resume`].
    Resume,
    /// See [`BundleHost::drop_token`].
    DropToken,
    /// See [`BundleHost::import`].
    Import(TaskId, Epoch, Bytes),
    /// See [`BundleHost::apply`].
    Apply(TaskId, u64, Bytes),
    /// See [`BundleHost::discard`].
    Discard,
    /// See [`BundleHost::recover`].
    Recover(TaskId, Epoch),
    /// See [`BundleHost::serve`].
    Serve(Epoch, Option<Bytes>),
    /// See [`BundleHost::release`].
    Release(TaskId, Option<BrokerId>),
    /// See [`BundleHost::split`].
    Split(TaskId, Epoch, Vec<BundleRange>),
}

/// What the host tells a machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HostEvent {
    /// The first item of an export.
    Snapshot(TaskId, Bytes),
    /// A later item of an export, numbered from 1.
    Delta(TaskId, u64, Bytes),
    /// The next ledgers are in the ledger lists.
    NextLinked(TaskId),
    /// The cut is made; the number of the last change, and where the ledgers end.
    Cut(TaskId, u64, Bytes),
    /// A copy is complete; the next ledgers that were made.
    Imported(TaskId, Bytes),
    /// A change is in the copy.
    Applied(TaskId, u64),
    /// Every ledger is fenced and the state replayed.
    Recovered(TaskId),
    /// The clients were told and the bundle is closed.
    Released(TaskId),
    /// The namespace's bundles are written, and the topics are in the children.
    Split(TaskId),
    /// A task failed.
    Failed(TaskId, HostFailure),
    /// An append under this epoch was refused: somebody else fenced the ledgers.
    Fenced(Epoch),
}

/// Why a host did not do its part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HostFailure {
    /// A broker with a higher epoch was there. Trying again under the same epoch makes no sense.
    #[error("a broker with a higher epoch has taken the bundle over")]
    Fenced,
    /// A store cannot be reached or answered late.
    #[error("the metadata or ledger store is unavailable")]
    Unavailable,
    /// Somebody else changed the same metadata first.
    #[error("the metadata was modified concurrently")]
    Conflict,
    /// What was asked cannot be done with this bundle.
    #[error("the bundle does not support this operation")]
    Refused,
}

/// What an export gives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exported {
    /// Topics, ledger lists, policies, schemas, cursors, dedup, pending acks, delayed index, attached clients. First.
    Snapshot(Bytes),
    /// A change after it, in order.
    Delta(Bytes),
}

/// How the ledgers of a bundle end at the cut.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sealed {
    /// Number of deltas the export has given, the seal's included; no further one follows.
    pub deltas: u64,
    /// Last position of each topic.
    pub seal: Bytes,
}

/// The bundles of one broker. Calls for one bundle come in the order of the machine's decisions; the byte strings are the
/// host's own format, with a version of its own.
pub trait BundleHost: 'static {
    /// Gives the bundle's state, then every change, until [`BundleHost::stop_export`] or the cut. Service goes on.
    fn export(&self, unit: &BundleName, to: &BrokerId) -> LocalBoxStream<'static, Result<Exported, HostFailure>>;

    /// Ends an export and takes the next ledgers out of the ledger lists again.
    fn stop_export(&self, unit: &BundleName);

    /// Adds the next ledgers to the ledger lists by compare-and-set. Fails with [`HostFailure::Fenced`] if a list belongs to
    /// a higher epoch.
    fn link_next(&self, unit: &BundleName, next: Bytes) -> LocalBoxFuture<'static, Result<(), HostFailure>>;

    /// Stops appends and dispatch as one event, lets appends in flight finish, seals the state log and writes the receipts.
    /// Later sends are held without receipt.
    fn cut(&self, unit: &BundleName) -> LocalBoxFuture<'static, Result<Sealed, HostFailure>>;

    /// Undoes a cut: held sends are appended.
    fn resume(&self, unit: &BundleName);

    /// Gives up the right to append, for good, before it returns.
    fn drop_token(&self, unit: &BundleName);

    /// Builds passive topics from a snapshot and makes the next ledgers, owned under `base`, the epoch of the source. Gives
    /// what names them.
    fn import(
        &self,
        unit: &BundleName,
        base: Epoch,
        state: Bytes,
    ) -> LocalBoxFuture<'static, Result<Bytes, HostFailure>>;

    /// Adds a change to the passive copy.
    fn apply(&self, unit: &BundleName, change: Bytes) -> LocalBoxFuture<'static, Result<(), HostFailure>>;

    /// Throws a passive or recovered copy away.
    fn discard(&self, unit: &BundleName);

    /// Claims the ledger lists for `epoch`, fences every ledger in them, the next ones and the state log included, and
    /// replays the state. What was in memory is not used. Nothing is appended. Idempotent.
    fn recover(&self, unit: &BundleName, epoch: Epoch) -> LocalBoxFuture<'static, Result<(), HostFailure>>;

    /// Takes the token of `epoch` and serves what was recovered or imported; deferred clients are answered. With a `seal`
    /// the next ledgers are appended to and the source's end there.
    fn serve(&self, unit: &BundleName, epoch: Epoch, seal: Option<Bytes>);

    /// Tells every attached client where to go (`to`, or look it up), once each, drops held sends, and closes the bundle.
    /// Ends within `within` whatever the topics do.
    fn release(&self, unit: &BundleName, to: Option<&BrokerId>, within: Duration) -> LocalBoxFuture<'static, ()>;

    /// Writes the namespace's bundles with `children` in place of the unit, by compare-and-set, and puts its topics, which
    /// stay open, into them. Succeeds if that was done before. What another broker had begun to split is settled under
    /// `epoch`, of the record that asks for it.
    fn split(
        &self,
        unit: &BundleName,
        epoch: Epoch,
        children: Vec<BundleRange>,
    ) -> LocalBoxFuture<'static, Result<(), HostFailure>>;
}
