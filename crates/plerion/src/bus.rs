//! The server bus as part of a broker process.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use plerion_admin::{Extensions, Source};
use plerion_bus::{Bus, StartError, Storage};
use plerion_config::{Settings, section};

use crate::failure::Failure;

mod config;
mod metrics;

/// The ledger cache of the bus. It rarely reads what it writes, so it takes no share of the topics' cache.
pub(crate) const LEDGER_CACHE_BYTES: usize = 4 << 20;

/// A bus that is accepting connections.
pub(crate) struct RunningBus {
    bus: Bus,
    shutdown_deadline: Duration,
}

impl RunningBus {
    /// Starts the bus, unless it is off or is unconfigured and finds its port busy.
    pub(crate) async fn start(settings: &Settings, storage: Storage) -> Result<Option<Self>, Failure> {
        let Some(host) = section::Bus::host(settings) else { return Ok(None) };
        let config = config::from_settings(settings, host, &storage.clock)?;
        let bus = match Bus::bind(config, storage.clock.clone(), Some(storage)).await {
            Ok(bus) => bus,
            Err(error @ StartError::Bind { .. }) if !section::Bus::is_configured(settings) => {
                tracing::warn!(event = %"bus_not_started", %error, "continuing without the bus; set evento.server.bus.port");
                return Ok(None);
            }
            Err(error) => return Err(Failure::System { what: "start the bus", cause: io::Error::other(error) }),
        };
        bus.serve();
        Ok(Some(Self { bus, shutdown_deadline: settings.bus.shutdown_deadline }))
    }

    /// Adds the bus to the admin API's readiness checks and metrics.
    pub(crate) fn expose(&self, extensions: Extensions, sources: &mut Vec<Arc<dyn Source>>) -> Extensions {
        let facade = self.bus.facade();
        sources.push(Arc::new(metrics::BusMetrics(facade.clone())));
        extensions.readiness(move || facade.health().reason.map_or(Ok(()), |reason| Err(format!("bus: {reason}"))))
    }

    pub(crate) async fn stop(self) {
        self.bus.stop(self.shutdown_deadline).await;
    }
}

/// Rejects a bus on a member of a cluster, where each broker would deduplicate on its own.
pub(crate) fn reject_in_cluster(settings: &Settings) -> Result<(), Failure> {
    if section::Bus::is_configured(settings) && section::Bus::host(settings).is_some() {
        let reason =
            "the bus runs only in `plerion standalone`; set evento.server.bus.enabled=false or remove its keys";
        return Err(config::invalid(reason.to_owned()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn unconfigured_bus_tolerates_a_busy_port() {
        let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let mut settings = Settings::default();
        settings.bus.port = taken.local_addr().unwrap().port().into();
        let storage = Storage {
            ledgers: Arc::new(|| unreachable!("an unused bus opens no ledgers")),
            metadata: Arc::new(plerion_metadata::MemoryStore::new()),
            clock: plerion_clock::SystemClock::shared(),
            epoch: plerion_ledger::Epoch(1),
        };
        assert!(RunningBus::start(&settings, storage).await.unwrap().is_none());
    }
}
