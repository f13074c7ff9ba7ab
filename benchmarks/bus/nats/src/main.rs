//! The NATS counterpart of `plerion bench bus`: the same closed loop, payload, runtime, allocator and report.
#![allow(clippy::disallowed_methods, reason = "measures real time")]

use std::time::{Duration, Instant};

use async_nats::{Client, Error, Subject};
use bytes::Bytes;
use futures_util::StreamExt;
use tokio::task::JoinSet;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const SUBJECT: &str = "bench";
const PAYLOAD: &[u8] = &[b'x'; 256];

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    match &std::env::args().skip(1).collect::<Vec<_>>()[..] {
        [address] => serve(address).await,
        [address, callers, connections, seconds] => {
            measure(address, callers.parse()?, connections.parse()?, Duration::from_secs(seconds.parse()?)).await
        }
        _ => Err("usage: nats-bench HOST:PORT [CALLERS CONNECTIONS SECONDS]".into()),
    }
}

async fn serve(address: &str) -> Result<(), Error> {
    let client = async_nats::connect(address).await?;
    let mut requests = client.subscribe(SUBJECT).await?;
    client.flush().await?;
    println!("ready");
    while let Some(request) = requests.next().await {
        client.publish(request.reply.ok_or("request without a reply subject")?, request.payload).await?;
    }
    Ok(())
}

async fn measure(address: &str, callers: usize, connections: usize, duration: Duration) -> Result<(), Error> {
    let mut clients = Vec::new();
    for _ in 0..connections {
        clients.push(async_nats::connect(address).await?);
    }
    let end = Instant::now() + duration;
    let tasks = JoinSet::from_iter(clients.iter().cycle().take(callers).map(|client| call(client.clone(), end)));
    let mut latencies = tasks.join_all().await.into_iter().collect::<Result<Vec<_>, _>>()?.concat();
    latencies.sort_unstable();
    let (count, rate) = (latencies.len(), latencies.len() as f64 / duration.as_secs_f64());
    let [p50, p99] = [50, 99].map(|percent| latencies[count * percent / 100].as_secs_f64() * 1e3);
    let figures = format!(r#"{{"requests":{count},"requests_per_second":{rate}}}"#);
    println!(r#"{{"figures":{figures},"latency_ms":{{"round_trip":{{"p50":{p50},"p99":{p99}}}}}}}"#);
    Ok(())
}

async fn call(client: Client, end: Instant) -> Result<Vec<Duration>, Error> {
    let (mut latencies, mut sent) = (Vec::new(), Instant::now());
    while sent < end {
        let response = client.request(Subject::from_static(SUBJECT), Bytes::from_static(PAYLOAD)).await?;
        assert_eq!(response.payload.len(), PAYLOAD.len());
        let now = Instant::now();
        latencies.push(now - std::mem::replace(&mut sent, now));
    }
    Ok(latencies)
}
