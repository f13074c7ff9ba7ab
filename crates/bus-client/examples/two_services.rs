//! An order service charges a card through a payment service, and retries without charging twice.
//!
//! Start `plerion standalone`, then run `cargo run -p plerion-bus-client --example two_services [HOST:PORT]`.

use std::error::Error;
use std::io::Write;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use plerion_bus_client::{Call, Client, Failure, HandlerResult, Request};

static CHARGES: AtomicU32 = AtomicU32::new(0);

async fn charge(request: Request) -> HandlerResult {
    let cents = str::from_utf8(&request.payload).ok().and_then(|text| text.parse::<u64>().ok());
    let cents = cents.ok_or_else(|| Failure::new("java.lang.IllegalArgumentException", "not an amount in cents"))?;
    let number = CHARGES.fetch_add(1, Ordering::Relaxed) + 1;
    Ok(format!("receipt {number} for {cents} cents").into())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let address = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:3030".into());
    run(&address, &mut std::io::stdout()).await
}

pub(crate) async fn run(address: &str, output: &mut impl Write) -> Result<(), Box<dyn Error>> {
    let payments = Client::builder(address, "payments").handler("ChargeCard", charge).connect().await?;
    let orders = Client::builder(address, "orders").connect().await?;

    let call = Call::new("ChargeCard", "4200");
    for attempt in 1..=2 {
        let receipt = orders.call(call.clone()).await?;
        writeln!(output, "attempt {attempt}: {}", str::from_utf8(&receipt)?)?;
    }
    writeln!(output, "charges: {}", CHARGES.load(Ordering::Relaxed))?;

    for payload_type in ["ChargeCard", "ShipOrder"] {
        if let Err(error) = orders.request(payload_type, "a lot").await {
            writeln!(output, "{payload_type}: {:?}, {}", error.outcome, error.failure)?;
        }
    }

    payments.close(Duration::from_secs(10)).await;
    Ok(())
}
