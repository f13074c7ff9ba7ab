//! The server bus as part of a broker process.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use plerion_admin::{Extensions, Source};
use plerion_bus::{Bus, StartError, Storage};
use plerion_bus_services::Services;
use plerion_config::{Settings, section};

use crate::failure::Failure;

mod config;
mod metrics;
mod services;

/// The ledger cache of the bus. It rarely reads what it writes, so it takes no share of the topics' cache.
pub(crate) const LEDGER_CACHE_BYTES: usize = 4 << 20;

/// A bus that is accepting connections.
pub(crate) struct RunningBus {
    bus: Bus,
    services: Services,
    shutdown_deadline: Duration,
}

impl RunningBus {
    /// Starts the bus, unless it is off or is unconfigured and finds its port busy.
    pub(crate) async fn start(settings: &Settings, storage: Storage) -> Result<Option<Self>, Failure> {
        let Some(host) = section::Bus::host(settings) else { return Ok(None) };
        let config = config::from_settings(settings, host, &storage.clock)?;
        let clock = storage.clock.clone();
        let bus = match Bus::bind(config, clock.clone(), Some(storage.clone())).await {
            Ok(bus) => bus,
            Err(error @ StartError::Bind { .. }) if !section::Bus::is_configured(settings) => {
                tracing::warn!(event = %"bus_not_started", %error, "continuing without the bus; set evento.server.bus.port");
                return Ok(None);
            }
            Err(error) => return Err(Failure::System { what: "start the bus", cause: io::Error::other(error) }),
        };
        let services = Services::start(bus.facade(), services::config(settings, storage), clock)
            .await
            .map_err(|error| Failure::System { what: "start the bus", cause: io::Error::other(error) })?;
        bus.serve();
        Ok(Some(Self { bus, services, shutdown_deadline: settings.bus.shutdown_deadline }))
    }

    /// Adds the bus to the admin API's routes, readiness checks and metrics.
    pub(crate) fn expose(&self, extensions: Extensions, sources: &mut Vec<Arc<dyn Source>>) -> Extensions {
        let facade = self.bus.facade();
        sources.push(Arc::new(metrics::BusMetrics(facade.clone())));
        sources.push(Arc::new(services::ConsumerMetrics(self.services.consumer_meters())));
        extensions
            .routes("/admin/v2/bus", self.services.router())
            .readiness(move || facade.health().reason.map_or(Ok(()), |reason| Err(format!("bus: {reason}"))))
    }

    pub(crate) async fn stop(self) {
        self.bus.stop(self.shutdown_deadline).await;
        self.services.stop().await;
    }
}

/// Rejects a bus on a member of a cluster, where each broker would deduplicate on its own.
pub(crate) fn reject_in_cluster(settings: &Settings) -> Result<(), Failure> {
    let is_configured = section::Bus::is_configured(settings) || settings.event_store.postgres_url.is_some();
    if is_configured && section::Bus::host(settings).is_some() {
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
