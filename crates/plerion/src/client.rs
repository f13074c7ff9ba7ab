//! `plerion client`, and the small Pulsar client behind it and the rebalancing demo.
//!
//! The client uses one connection per producer or consumer, and reconnects when a topic moves.

mod connection;
mod consume;
mod consumer;
mod dialer;
mod error;
mod message;
mod produce;
mod producer;

use clap::{Args, Subcommand};

pub(crate) use self::consumer::{Consumer, Subscription};
pub(crate) use self::dialer::Dialer;
pub(crate) use self::error::Error;
pub(crate) use self::message::{Message, payload_json};
pub(crate) use self::producer::Producer;
use crate::failure::Failure;
use crate::rest::ClientOptions;

/// Arguments of `plerion client`.
#[derive(Debug, Args)]
pub(crate) struct ClientArguments {
    /// Service URL of any broker: pulsar://HOST:PORT or pulsar+ssl://HOST:PORT.
    #[arg(long, default_value = "pulsar://localhost:6650", global = true, help_heading = "Connection")]
    url: String,

    #[command(flatten)]
    options: ClientOptions,

    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Publish messages from the command line, files or standard input.
    Produce(produce::Produce),
    /// Print and acknowledge the messages of a subscription.
    Consume(consume::Consume),
    /// Print a topic's messages without creating a subscription.
    Read(consume::Read),
}

/// Runs the command.
pub(crate) fn run(arguments: &ClientArguments) -> Result<(), Failure> {
    let dialer = Dialer::new(&arguments.url, &arguments.options.settings()?)?;
    let runtime = crate::server::runtime()?;
    match &arguments.command {
        Command::Produce(command) => runtime.block_on(command.run(&dialer)),
        Command::Consume(command) => runtime.block_on(command.run(&dialer)),
        Command::Read(command) => runtime.block_on(command.run(&dialer)),
    }
}
