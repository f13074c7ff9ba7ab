//! What the leader does for the table of service units: it keeps the one on the topic, and moves the table between the stores.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use plerion_config::{ServiceUnitTable, TableSyncer};
use plerion_metadata::SharedMetadataStore;
use plerion_ownership::table::Home;
use plerion_ownership::table::topic::Sequencer;
use tokio::sync::mpsc;
use tokio::task::spawn_local;
use tokio::time::sleep;

use super::desk::Asked;
use super::directory::Directory;
use super::journal::TopicJournal;
use super::leadership::{Leadership, Leading};
use crate::broker::StartError;
use crate::core::Core;
use crate::handle::Handle;

/// Between two looks at whether the table is where it is wanted.
const LOOK: Duration = Duration::from_secs(1);
const RETRY: Duration = Duration::from_millis(200);

/// Where a broker looks for the table.
pub(super) fn home(table: ServiceUnitTable) -> Home {
    match table {
        ServiceUnitTable::MetadataStore => Home::MetadataStore,
        ServiceUnitTable::SystemTopic => Home::SystemTopic,
    }
}

/// Makes sure that the cluster's table is where this broker looks for it.
///
/// # Errors
/// [`StartError::Table`] if it is not.
pub(crate) async fn check(core: &Core) -> Result<(), StartError> {
    let wanted = core.settings.current().balancing.table;
    let found = Home::settle(&*core.metadata, home(wanted)).await?;
    if found == home(wanted) || found == Home::Both { Ok(()) } else { Err(StartError::Table(wanted.as_str())) }
}

/// Keeps the table while this broker leads.
pub(super) struct Keeper {
    pub(super) core: Arc<Core>,
    pub(super) leadership: Arc<Leadership>,
    pub(super) directory: Arc<Directory>,
}

impl Keeper {
    /// Answers requests for as long as the broker runs. Those that come while another one leads are dropped.
    pub(super) async fn run(self, mut requests: mpsc::UnboundedReceiver<Asked>) {
        let mut leadership = self.leadership.subscribe();
        loop {
            let leading = leadership.borrow_and_update().clone().filter(|leading| leading.is_self);
            let office = async {
                match leading {
                    Some(leading) => self.lead(leading, &mut requests).await,
                    None => while requests.recv().await.is_some() {},
                }
            };
            tokio::select! {
                () = office => return,
                changed = leadership.changed() => if changed.is_err() { return },
            }
        }
    }

    /// Ends with the broker.
    async fn lead(&self, leading: Leading, requests: &mut mpsc::UnboundedReceiver<Asked>) {
        let store: &SharedMetadataStore = &self.core.metadata;
        let sequencer = loop {
            let journal = TopicJournal::new(Handle::new(Arc::clone(&self.core)));
            // Topics are opened under the epochs of the cluster once it is known.
            if self.core.cluster.get().is_some() {
                match Sequencer::begin(journal, store.clone(), leading.broker.clone()).await {
                    Ok(sequencer) => break Rc::new(sequencer),
                    Err(error) => tracing::warn!(%error, "failed to take over the service unit table; will retry"),
                }
            }
            sleep(RETRY).await;
        };
        let answering = async {
            while let Some((request, answer)) = requests.recv().await {
                let sequencer = Rc::clone(&sequencer);
                spawn_local(async move {
                    // Who asked may have given up.
                    let _ = answer.send(sequencer.answer(request).await);
                });
            }
        };
        tokio::select! {
            () = answering => {}
            () = self.arrange(&sequencer) => {}
            () = copy(&sequencer) => {}
        }
    }

    /// Brings the table where the settings want it.
    async fn arrange(&self, sequencer: &Sequencer<TopicJournal>) {
        let mut told = None;
        loop {
            let syncer = self.core.settings.current().balancing.table_syncer;
            let outcome = match (sequencer.home(), syncer) {
                (Home::MetadataStore, TableSyncer::ToSystemTopic)
                | (Home::SystemTopic, TableSyncer::ToMetadataStore) => sequencer.share().await,
                (Home::Both, TableSyncer::None) => match self.readers().await {
                    Some(Home::MetadataStore) => sequencer.leave_topic().await,
                    Some(Home::SystemTopic) => {
                        sequencer.leave_store(async || self.readers().await == Some(Home::SystemTopic)).await
                    }
                    _ => Ok(()),
                },
                _ => Ok(()),
            };
            if let Err(error) = outcome {
                tracing::warn!(%error, "failed to migrate the service unit table; will retry");
            }
            let state = (sequencer.home(), syncer);
            if told.replace(state) != Some(state) {
                explain(state);
            }
            sleep(LOOK).await;
        }
    }

    /// Where all registered brokers look for the table; [`Home::Both`] if they differ.
    async fn readers(&self) -> Option<Home> {
        let brokers = self.directory.read_all().await.ok()?;
        let mut homes = brokers.values().map(|broker| match broker.properties.contains_key(TOPIC_READER) {
            true => Home::SystemTopic,
            false => Home::MetadataStore,
        });
        let first = homes.next()?;
        Some(if homes.all(|home| home == first) { first } else { Home::Both })
    }
}

/// The property of a broker that looks for the table on the topic.
pub(crate) const TOPIC_READER: &str = "loadManagerServiceUnitStateTableViewClassName";

fn explain(state: (Home, TableSyncer)) {
    match state {
        (Home::Both, TableSyncer::None) => {
            tracing::warn!("brokers use both service unit tables; keeping the topic and the metadata store in sync");
        }
        (Home::MetadataStore, TableSyncer::ToMetadataStore) | (Home::SystemTopic, TableSyncer::ToSystemTopic) => {
            tracing::warn!("the service unit table is already at the syncer's destination; nothing to migrate");
        }
        _ => {}
    }
}

/// Keeps the topic like the metadata store while the table is in both.
async fn copy(sequencer: &Sequencer<TopicJournal>) {
    loop {
        if sequencer.home() == Home::Both
            && let Err(error) = sequencer.follow_store().await
        {
            tracing::warn!(%error, "failed to synchronize the service unit tables; will retry");
        }
        sleep(RETRY).await;
    }
}
