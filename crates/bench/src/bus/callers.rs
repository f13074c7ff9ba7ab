//! Concurrent callers and their measurements.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use plerion_bus_client::{Client, Outcome};
use plerion_clock::{SharedClock, SystemClock};
use tokio::task::JoinSet;

use super::workload::Requests;
use super::{BusArgs, BusError};
use crate::latency::Latencies;
use crate::report::Report;

struct Run {
    requests: Requests,
    clock: SharedClock,
    /// Responses that arrive in this period are measured.
    window: Range<Duration>,
    max_requests: u64,
    started: AtomicU64,
    totals: Mutex<Totals>,
}

#[derive(Default)]
struct Totals {
    succeeded: u64,
    refused: u64,
    latencies: Latencies,
}

pub(super) async fn measure(args: &BusArgs, clients: &[Client], callers: usize) -> Result<Report, BusError> {
    let run = Arc::new(Run::new(args));
    let tasks = clients.iter().cycle().take(callers).map(|client| Arc::clone(&run).call(client.clone()));
    JoinSet::from_iter(tasks).join_all().await.into_iter().collect::<Result<(), _>>()?;
    let elapsed = run.clock.monotonic().min(run.window.end) - run.window.start;
    let totals = run.totals.lock();
    Ok(Report::new("bus")
        .setting("type", args.payload_type())
        .setting("size", args.size)
        .setting("callers", callers)
        .setting("connections", clients.len())
        .figure("requests", totals.succeeded as f64)
        .figure("refused", totals.refused as f64)
        .figure("requests_per_second", totals.succeeded as f64 / elapsed.as_secs_f64())
        .latency("round_trip", &totals.latencies))
}

impl Run {
    fn new(args: &BusArgs) -> Self {
        let [warmup, measured] = [args.schedule.warmup, args.schedule.seconds.get()].map(Duration::from_secs);
        let (window, max_requests) = match args.requests {
            Some(count) => (Duration::ZERO..Duration::MAX, count.get()),
            None => (warmup..warmup.saturating_add(measured), u64::MAX),
        };
        let (requests, clock) = (Requests::new(args), SystemClock::shared());
        Self { requests, clock, window, max_requests, started: AtomicU64::new(0), totals: Mutex::default() }
    }

    async fn call(self: Arc<Self>, client: Client) -> Result<(), BusError> {
        let mut now = self.clock.monotonic();
        loop {
            let number = self.started.fetch_add(1, Ordering::Relaxed);
            if number >= self.max_requests || now >= self.window.end {
                return Ok(());
            }
            let result = self.requests.send(&client, number).await;
            let sent = std::mem::replace(&mut now, self.clock.monotonic());
            let (mut totals, is_measured) = (self.totals.lock(), self.window.contains(&now));
            match result {
                Ok(()) if is_measured => {
                    totals.succeeded += 1;
                    totals.latencies.record(now - sent);
                }
                Err(BusError::Call(error)) if error.outcome == Outcome::Refused => {
                    totals.refused += u64::from(is_measured)
                }
                other => other?,
            }
        }
    }
}
