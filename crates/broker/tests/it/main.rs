//! The broker as clients meet it: the binary protocol through real sockets, row by row.
#![allow(clippy::unwrap_used, clippy::print_stderr, reason = "helpers of tests fail as tests do")]

mod access_modes;
mod acks;
mod backpressure;
mod balancing;
mod compacted;
mod cut_off;
mod dispatch;
mod ends;
mod entry_notes;
mod framing;
mod handshake;
mod keep_alive;
mod leftovers;
mod links;
mod lookup;
mod members;
mod moves;
mod partitions;
mod placement;
mod pressure;
mod producer;
mod readers;
mod relays;
mod revoked;
mod schemas;
mod seek;
mod send;
mod stopping;
mod subscribe;
mod support;
mod table_on_topic;
mod topic_lists;
mod transactions;
mod unused;
mod upkeep;
