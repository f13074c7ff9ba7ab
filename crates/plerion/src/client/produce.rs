//! `plerion client produce`.

use std::io::{self, BufRead};
use std::num::NonZeroU32;
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use futures::future::try_join_all;
use plerion_resources::names::TopicName;
use plerion_wire::proto::{KeyValue, MessageMetadata};
use tokio::sync::mpsc;

use super::{Dialer, Producer};
use crate::failure::Failure;
use crate::values::key_value;

const READ_AHEAD: usize = 1000;

/// Arguments of `plerion client produce`.
#[derive(Debug, Args)]
#[command(after_help = "Without --messages or --files, each line of standard input is one message.")]
pub(super) struct Produce {
    topic: TopicName,
    /// Messages to send, split at the separator. Repeatable.
    #[arg(short, long)]
    messages: Vec<String>,
    /// The separator between messages; an empty one disables splitting.
    #[arg(short, long, default_value = ",")]
    separator: String,
    /// Comma-separated files, each sent as one message.
    #[arg(short, long, value_delimiter = ',', value_parser = |path: &str| std::fs::read(path).map(Bytes::from))]
    files: Vec<Bytes>,
    /// How many times to send the messages and files.
    #[arg(short, long, value_name = "N", default_value_t = 1)]
    num_produce: usize,
    /// Messages per second [default: unlimited].
    #[arg(short, long)]
    rate: Option<NonZeroU32>,
    /// The key of every message; it selects the partition as the Java client's default does.
    #[arg(short, long)]
    key: Option<String>,
    /// Comma-separated properties of every message.
    #[arg(short, long, value_name = "KEY=VALUE", value_delimiter = ',', value_parser = key_value)]
    properties: Vec<(String, String)>,
}

impl Produce {
    pub(super) async fn run(&self, dialer: &Dialer) -> Result<(), Failure> {
        let mut producers = self.producers(dialer, dialer.partitions(&self.topic).await?);
        let period = |rate: NonZeroU32| (Duration::from_secs(1) / rate.get()).max(Duration::from_nanos(1));
        let mut pace = self.rate.map(|rate| tokio::time::interval(period(rate)));
        let (mut source, mut ready, mut total) = (self.source(), Vec::new(), 0);
        while source.recv_many(&mut ready, if pace.is_some() { 1 } else { READ_AHEAD }).await > 0 {
            if let Some(pace) = &mut pace {
                pace.tick().await;
            }
            let mut shares = vec![Vec::new(); producers.len()];
            for payload in ready.drain(..) {
                let payload = payload.map_err(|cause| Failure::System { what: "read standard input", cause })?;
                shares[total % producers.len()].push(payload);
                total += 1;
            }
            try_join_all(producers.iter_mut().zip(&shares).map(|(producer, share)| producer.send(share))).await?;
        }
        crate::print(format!("{total} messages successfully produced\n").as_bytes())
    }

    fn producers<'a>(&self, dialer: &'a Dialer, mut partitions: Vec<TopicName>) -> Vec<Producer<'a>> {
        if let Some(key) = &self.key {
            partitions = vec![partitions.swap_remove(java_string_hash(key) as usize % partitions.len())];
        }
        let properties = self.properties.iter().cloned().map(|(key, value)| KeyValue { key, value }).collect();
        let template = MessageMetadata { partition_key: self.key.clone(), properties, ..Default::default() };
        partitions.into_iter().map(|partition| Producer::new(dialer, partition, template.clone())).collect()
    }

    /// Streams the payloads from another thread, because reading standard input blocks.
    fn source(&self) -> mpsc::Receiver<io::Result<Bytes>> {
        let (sender, receiver) = mpsc::channel(READ_AHEAD);
        let (given, rounds) = (self.given_payloads(), self.num_produce);
        std::thread::spawn(move || {
            let send = |payload| sender.blocking_send(payload).is_ok();
            if given.is_empty() {
                io::stdin().lock().split(b'\n').map(|line| line.map(Bytes::from)).all(send)
            } else {
                std::iter::repeat_n(given, rounds).flatten().map(Ok).all(send)
            }
        });
        receiver
    }

    fn given_payloads(&self) -> Vec<Bytes> {
        let max_parts = if self.separator.is_empty() { 1 } else { usize::MAX };
        let texts = self.messages.iter().flat_map(|text| text.splitn(max_parts, &self.separator));
        texts.map(|text| Bytes::from(text.to_owned())).chain(self.files.iter().cloned()).collect()
    }
}

/// Java's `String.hashCode` without its sign bit.
fn java_string_hash(key: &str) -> u32 {
    key.encode_utf16().fold(0_u32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into())) & 0x7fff_ffff
}
