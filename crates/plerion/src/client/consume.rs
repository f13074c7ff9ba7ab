//! `plerion client consume` and `plerion client read`.

use std::cell::RefCell;
use std::io::{self, IsTerminal, Write};

use clap::{Args, ValueEnum};
use futures::future::try_join_all;
use plerion_broker::stats::timestamp;
use plerion_resources::names::TopicName;
use plerion_wire::proto::MessageIdData;
use plerion_wire::proto::command_subscribe::{InitialPosition, SubType};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::{Consumer, Dialer, Message, Subscription, payload_json};
use crate::failure::Failure;
use crate::output::printable;
use crate::shutdown::Shutdown;
use crate::values;

/// Arguments of `plerion client consume`.
#[derive(Debug, Args)]
pub(super) struct Consume {
    #[command(flatten)]
    common: Common,
    /// The subscription.
    #[arg(short = 's', long = "subscription-name")]
    name: String,
    /// The subscription type.
    #[arg(
        short = 't',
        long = "subscription-type",
        value_name = "TYPE",
        default_value = "Exclusive",
        ignore_case = true
    )]
    kind: Kind,
    /// Where a new subscription starts.
    #[arg(short = 'p', long = "subscription-position", default_value = "Latest", ignore_case = true)]
    position: Position,
}

/// Arguments of `plerion client read`.
#[derive(Debug, Args)]
pub(super) struct Read {
    #[command(flatten)]
    common: Common,
    /// Where to start: earliest, latest or LEDGER:ENTRY.
    #[arg(short = 'm', long = "start-message-id", default_value = "latest", value_parser = values::position)]
    start: (i64, i64),
}

#[derive(Debug, Args)]
struct Common {
    topic: TopicName,
    /// Exit after this many messages; 0 continues until interrupted.
    #[arg(short, long, value_name = "N", default_value_t = 1)]
    num_messages: u64,
    /// Print one JSON object per message, with its ID, key and properties.
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
#[value(rename_all = "verbatim")]
enum Kind {
    Exclusive,
    Shared,
    Failover,
    #[value(name = "Key_Shared")]
    KeyShared,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
#[value(rename_all = "verbatim")]
enum Position {
    Earliest,
    Latest,
}

impl Consume {
    pub(super) async fn run(&self, dialer: &Dialer) -> Result<(), Failure> {
        let kind = match self.kind {
            Kind::Exclusive => SubType::Exclusive,
            Kind::Shared => SubType::Shared,
            Kind::Failover => SubType::Failover,
            Kind::KeyShared => SubType::KeyShared,
        };
        let start = match self.position {
            Position::Earliest => InitialPosition::Earliest,
            Position::Latest => InitialPosition::Latest,
        };
        self.common.run(dialer, &Subscription::Durable { name: self.name.clone(), kind, start }).await
    }
}

impl Read {
    pub(super) async fn run(&self, dialer: &Dialer) -> Result<(), Failure> {
        let (ledger_id, entry_id) = (self.start.0.cast_unsigned(), self.start.1.cast_unsigned());
        let start = MessageIdData { ledger_id, entry_id, ..Default::default() };
        self.common.run(dialer, &Subscription::Reader { start }).await
    }
}

impl Common {
    async fn run(&self, dialer: &Dialer, subscription: &Subscription) -> Result<(), Failure> {
        let partitions = dialer.partitions(&self.topic).await?;
        let (stop, mut shutdown) = (CancellationToken::new(), Shutdown::listen()?);
        let cancel_on_drop = stop.clone().drop_guard();
        tokio::spawn(async move {
            shutdown.requested().await;
            drop(cancel_on_drop);
        });
        let printer = RefCell::new(Printer { options: self, stop: &stop, printed: 0, error: None });
        let consumers = partitions.iter().map(|topic| {
            let consumer = Consumer::new(dialer, topic, subscription.clone());
            consumer.run(&stop, |message| printer.borrow_mut().print(topic, message))
        });
        try_join_all(consumers).await?;
        match printer.into_inner().error {
            Some(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(Failure::Output(error)),
            _ => Ok(()),
        }
    }
}

/// Prints the messages of all partitions, and stops the consumers at the limit or on a write error.
struct Printer<'a> {
    options: &'a Common,
    stop: &'a CancellationToken,
    printed: u64,
    error: Option<io::Error>,
}

impl Printer<'_> {
    /// Returns whether the message was written and may be acknowledged.
    fn print(&mut self, topic: &TopicName, message: &Message) -> bool {
        if self.stop.is_cancelled() {
            return false;
        }
        self.error = self.write(topic, message).err();
        self.printed += 1;
        if self.error.is_some() || self.printed == self.options.num_messages {
            self.stop.cancel();
        }
        self.error.is_none()
    }

    fn write(&self, topic: &TopicName, message: &Message) -> io::Result<()> {
        let mut stdout = io::stdout().lock();
        if self.options.json {
            write!(stdout, "{}", to_json(topic, message))?;
        } else if stdout.is_terminal() {
            write!(stdout, "{}", printable(&String::from_utf8_lossy(&message.payload)))?;
        } else {
            stdout.write_all(&message.payload)?;
        }
        writeln!(stdout)?;
        stdout.flush()
    }
}

fn to_json(topic: &TopicName, message: &Message) -> Value {
    let (encoding, payload) = payload_json(&message.payload);
    let properties: Value = message.properties.iter().map(|pair| (pair.key.as_str(), pair.value.as_str())).collect();
    json!({
        "topic": topic.as_str(),
        "id": message.id,
        "publishTime": timestamp(message.publish_time),
        "key": message.key,
        "properties": properties,
        "encoding": encoding,
        "payload": payload,
    })
}
