//! An order service charges a card through a payment service, and retries without charging twice.
//!
//! Start `plerion standalone`, then run `cargo run -p plerion-bus-client --example two_services [HOST:PORT]`.
#![expect(clippy::print_stdout, reason = "the example narrates what happens")]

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
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let address = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:3030".into());
    let payments = Client::builder(&address, "payments").handler("ChargeCard", charge).connect().await?;
    let orders = Client::builder(&address, "orders").connect().await?;

    let call = Call::new("ChargeCard", "4200");
    for attempt in 1..=2 {
        let receipt = orders.call(call.clone()).await?;
        println!("attempt {attempt}: {}", str::from_utf8(&receipt)?);
    }
    println!("charges: {}", CHARGES.load(Ordering::Relaxed));

    for payload_type in ["ChargeCard", "ShipOrder"] {
        if let Err(error) = orders.request(payload_type, "a lot").await {
            println!("{payload_type}: {:?}, {}", error.outcome, error.failure);
        }
    }

    payments.close(Duration::from_secs(10)).await;
    Ok(())
}
