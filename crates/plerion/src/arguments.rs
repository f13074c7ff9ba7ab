//! The command line.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};

use crate::admin::AdminArguments;
use crate::broker::BrokerArguments;
use crate::client::ClientArguments;
use crate::data_directory::Wipe;
use crate::demo::Demo;
use crate::failure::EXIT_CODES;
use crate::initialize::InitializeArguments;
use crate::monitor::MonitorArguments;

#[cfg(test)]
mod tests;

/// A durable, self-balancing message broker for Apache Pulsar clients, in one binary.
#[derive(Debug, Parser)]
#[command(name = "plerion", version, after_help = EXIT_CODES)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Run a broker with embedded storage and no external dependencies.
    Standalone(Standalone),
    /// Run a cluster broker, with metadata in ZooKeeper or etcd and ledgers in BookKeeper.
    Broker(BrokerArguments),
    /// Initialize the metadata of a new cluster; existing records are kept.
    InitializeClusterMetadata(InitializeArguments),
    /// Administer a cluster.
    Admin(Box<AdminArguments>),
    /// Produce, consume or read messages.
    Client(ClientArguments),
    /// Print the brokers' load reports as they change.
    Monitor(MonitorArguments),
    /// Create keys and tokens for token authentication.
    #[command(subcommand)]
    Tokens(crate::tokens::Tokens),
    /// Print the configuration reference.
    Config(Config),
    /// Inspect the data directory of a stopped broker.
    #[command(subcommand)]
    Storage(Storage),
    /// Benchmark Plerion or any Pulsar-compatible broker; report throughput and latency.
    #[command(subcommand)]
    Bench(crate::bench::Bench),
    /// Compare load-balancing policies on a simulated cluster.
    Simulate(plerion_sim::SimulateArgs),
    /// Run a self-contained demonstration in a temporary directory.
    #[command(subcommand)]
    Demo(Demo),
    /// Print a shell completion script.
    Completions {
        /// The shell to generate the script for.
        shell: clap_complete::Shell,
    },
    /// Print the manual page in roff format.
    Man {
        /// Write one page per command into this directory instead.
        #[arg(long, value_name = "DIR")]
        directory: Option<PathBuf>,
    },
}

const STANDALONE_HELP: &str = "\
Settings are read from, in order of precedence: the command line, the environment (PLERION_<key> or
PULSAR_PREFIX_<key>) and the configuration file. `plerion config` lists the keys.

The broker listens on loopback by default. To accept remote connections, set bindAddress and authenticationEnabled=true.
listenOffLoopback=true waives authentication: any client that can connect can then read, write and delete all data.

PLERION_LOG sets the log level: error, warn, info (the default), debug, trace, or TARGET=LEVEL,…
SIGTERM and SIGINT shut the broker down gracefully.";

#[derive(Debug, Args)]
#[command(after_help = format!("{STANDALONE_HELP}\n\n{EXIT_CODES}"))]
pub(crate) struct Standalone {
    /// Configuration file in the format of Pulsar's broker.conf.
    #[arg(short, long = "config", value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,

    /// Data directory; short for --set dataDirectory=DIR.
    #[arg(long, value_name = "DIR")]
    pub(crate) data: Option<String>,

    /// Override a setting from the file or the environment. Repeatable.
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,

    /// Host name or address advertised to clients; short for --set advertisedAddress=A.
    #[arg(short, long, value_name = "A")]
    pub(crate) advertised_address: Option<String>,

    /// Run a cluster of N brokers in this process, on consecutive ports and one data directory.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=64))]
    pub(crate) brokers: u16,

    /// Delete everything in the data directory before starting.
    #[arg(long)]
    wipe_data: bool,

    /// Format of the log, which is written to standard error.
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub(crate) log_format: LogFormat,

    /// Accepted for Pulsar compatibility (also -nfw); Plerion has no functions worker.
    #[arg(long)]
    no_functions_worker: bool,

    /// Accepted for Pulsar compatibility (also -nss); Plerion has no stream storage.
    #[arg(long)]
    no_stream_storage: bool,
}

impl Standalone {
    pub(crate) fn wipe(&self) -> Wipe {
        if self.wipe_data { Wipe::Everything } else { Wipe::Nothing }
    }
}

#[derive(Debug, Args)]
pub(crate) struct Config {
    /// Describe only this key.
    pub(crate) key: Option<String>,

    /// Print a configuration file with every key documented and commented out.
    #[arg(long, group = "mode", conflicts_with = "key")]
    pub(crate) file: bool,

    /// List which keys of a configuration file are applied, ignored and unsupported; exit with 2 if it is rejected.
    #[arg(long, value_name = "FILE", group = "mode", conflicts_with = "key")]
    pub(crate) check: Option<PathBuf>,

    /// Generate or check the file for `plerion broker` instead of `plerion standalone`.
    #[arg(long, requires = "mode")]
    pub(crate) broker: bool,
}

/// What to look for.
#[derive(Debug, Subcommand)]
pub(crate) enum Storage {
    /// Verify every entry's checksum; list corrupt entries and exit with code 4 if there are any.
    Verify {
        /// The data directory.
        directory: PathBuf,
    },
    /// List the ledgers.
    Ls {
        /// The data directory.
        directory: PathBuf,
    },
    /// Print the entries of a ledger in hexadecimal, one per line.
    Dump {
        /// The data directory.
        directory: PathBuf,
        /// The ledger ID.
        ledger: u64,
        /// Range of entry IDs: N, N-, -M or N-M.
        #[arg(long, allow_hyphen_values = true)]
        entries: Option<String>,
    },
}

/// How log messages are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogFormat {
    /// Human-readable lines.
    Text,
    /// One JSON object per line.
    Json,
}

impl Arguments {
    /// Parses a command line, or exits with the help or an error message.
    pub(crate) fn parse(arguments: Vec<OsString>) -> Self {
        Self::parse_from(spell_out(arguments))
    }
}

/// Replaces Pulsar's multi-letter short options (`-nfw`), which clap cannot parse, with their long forms.
fn spell_out(arguments: impl IntoIterator<Item = OsString>) -> impl Iterator<Item = OsString> {
    let arguments: Vec<OsString> = arguments.into_iter().collect();
    let spellings: &[(&str, &str)] = match arguments.get(1).and_then(|verb| verb.to_str()) {
        Some("standalone") => &[("-nfw", "--no-functions-worker"), ("-nss", "--no-stream-storage")],
        Some("initialize-cluster-metadata") => &crate::initialize::SPELLINGS,
        Some("admin") => &crate::admin::SPELLINGS,
        Some("tokens") => &crate::tokens::SPELLINGS,
        _ => &[],
    };
    arguments.into_iter().map(move |argument| {
        let found = spellings.iter().find(|(short, _)| argument == *short);
        found.map_or(argument, |(_, long)| long.into())
    })
}
