//! `plerion demo bus`: one payment survives two server crashes and is charged once.

mod server;

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use plerion_bus_client::{Bytes, Call, Client, HandlerResult, Uuid};
use tokio::sync::Notify;

use self::server::Server;
use crate::shutdown::Shutdown;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// A payment service that pauses between its effect and its response, the worst moment for a crash.
#[derive(Default)]
struct Payments {
    charges: AtomicU32,
    charged: Notify,
    may_respond: Notify,
}

impl Payments {
    async fn charge(self: Arc<Self>) -> HandlerResult {
        self.charges.fetch_add(1, Ordering::Relaxed);
        self.charged.notify_one();
        self.may_respond.notified().await;
        Ok(format!("receipt {:08x}", Uuid::new_v4().as_fields().0).into())
    }
}

pub(super) fn run() -> Result<()> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let mut shutdown = Shutdown::listen()?;
        tokio::select! {
            result = demonstrate() => result,
            signal = shutdown.requested() => Err(format!("interrupted by {signal}").into()),
        }
    })
}

async fn demonstrate() -> Result<()> {
    let mut server = Server::start().await?;
    report("server", format!("listening on {}", server.address()))?;
    let payments = Arc::new(Payments::default());
    let shared = Arc::clone(&payments);
    let handler = Client::builder(server.address(), "payments").handler("ChargeCard", move |_| shared.clone().charge());
    let handler = handler.connect().await?;
    let orders = Client::builder(server.address(), "orders").connect().await?;

    let id = Uuid::new_v4();
    let call = Call::new("ChargeCard", "42.00 EUR").id(id).timeout(CALL_TIMEOUT).retry();
    report("orders", format!("calls ChargeCard with request ID {id}"))?;
    let (first, ()) = tokio::try_join!(order(&orders, call.clone()), async {
        payments.charged.notified().await;
        report("payments", "charged the card and has not responded yet")?;
        crash(&mut server).await?;
        payments.may_respond.notify_one();
        report("payments", "responds; both services reconnect and orders retries")
    })?;

    handler.close(Duration::ZERO).await;
    report("payments", "stopped")?;
    crash(&mut server).await?;
    report("orders", "repeats the call; only the server's disk has the response now")?;
    let second = order(&orders, call).await?;

    match payments.charges.load(Ordering::Relaxed) {
        1 if first == second => report("result", "1 charge, the same receipt both times"),
        charges => Err(format!("the card was charged {charges} times, with {first:?} and {second:?}").into()),
    }
}

async fn order(orders: &Client, call: Call) -> Result<Bytes> {
    let receipt = orders.call(call).await?;
    report("orders", format!("received {}", str::from_utf8(&receipt)?))?;
    Ok(receipt)
}

async fn crash(server: &mut Server) -> Result<()> {
    report("server", "killed with SIGKILL")?;
    server.restart().await?;
    report("server", "restarted from its data directory")
}

fn report(actor: &str, event: impl std::fmt::Display) -> Result<()> {
    Ok(crate::print(format!("{actor:<9} {event}\n").as_bytes())?)
}
