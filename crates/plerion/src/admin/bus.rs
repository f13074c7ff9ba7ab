//! `plerion admin bus`.

use clap::{ArgAction, Subcommand};
use serde_json::Value;

use crate::failure::Failure;
use crate::output::{Column, Output, items, table};
use crate::rest::{ApiPath, Client};

const NODE_COLUMNS: [Column; 6] = [
    ("SERVICE", "/bundleId"),
    ("INSTANCE", "/instanceId"),
    ("VERSION", "/bundleVersion"),
    ("AVAILABLE", "/available"),
    ("DEGRADED", "/degraded"),
    ("IN FLIGHT", "/inFlight"),
];
const SERVICE_COLUMNS: [Column; 3] =
    [("SERVICE", "/bundleId"), ("VERSION", "/bundleVersion"), ("INSTANCES", "/instances")];
const HANDLER_COLUMNS: [Column; 4] = [
    ("PAYLOAD", "/handledPayload"),
    ("KIND", "/handlerType"),
    ("COMPONENT", "/componentName"),
    ("RETURNS", "/returnType"),
];
const REQUEST_COLUMNS: [Column; 5] =
    [("ID", "/id"), ("PAYLOAD", "/payloadType"), ("CALLER", "/caller"), ("HANDLER", "/handler"), ("AGE MS", "/ageMs")];
const CONSUMER_COLUMNS: [Column; 4] =
    [("CONSUMER", "/consumerId"), ("SERVICE", "/bundleId"), ("KIND", "/componentType"), ("INSTANCES", "/instances")];
const EVENT_COLUMNS: [Column; 4] =
    [("SEQUENCE", "/sequenceNumber"), ("EVENT", "/name"), ("AGGREGATE", "/aggregateId"), ("CONTEXT", "/context")];
const PERFORMANCE_COLUMNS: [Column; 6] = [
    ("SERVICE", "/bundleId"),
    ("COMPONENT", "/component"),
    ("ACTION", "/action"),
    ("CALLS", "/count"),
    ("TOTAL MS", "/totalMs"),
    ("MAX MS", "/maxMs"),
];

/// Commands about the server bus.
#[derive(Debug, Subcommand)]
pub(super) enum Bus {
    /// Show the health and counters of the bus.
    Status,
    /// List the connected service instances.
    Nodes,
    /// List the services in the catalogue.
    Services,
    /// List a service's handlers.
    Handlers { service: String },
    /// Keep a service in the catalogue after its last instance leaves.
    Pin { service: String },
    /// Undo `pin`.
    Unpin { service: String },
    /// List the requests in flight.
    Requests {
        /// Maximum number of requests.
        #[arg(short = 'n', long, default_value_t = 100)]
        limit: usize,
    },
    /// List stored events.
    Events {
        /// Start after this sequence number.
        #[arg(long, value_name = "SEQUENCE", default_value_t = 0)]
        after: u64,
        /// Maximum number of events.
        #[arg(short = 'n', long, default_value_t = 100)]
        limit: usize,
        /// List only the events of this context.
        #[arg(long)]
        context: Option<String>,
    },
    /// List the event consumers.
    Consumers,
    /// Show a consumer's position and dead events.
    ConsumerStatus { consumer: String },
    /// Mark a dead event for `process-dead-events`.
    RetryDeadEvent {
        consumer: String,
        sequence: u64,
        /// Remove the mark instead.
        #[arg(long = "undo", action = ArgAction::SetFalse)]
        retry: bool,
    },
    /// Have a consumer process its marked dead events.
    ProcessDeadEvents { consumer: String },
    /// Discard a dead event.
    DeleteDeadEvent { consumer: String, sequence: u64 },
    /// Show the handler timings that services have reported.
    Performance,
}

impl Bus {
    pub(super) fn run(&self, client: &Client) -> Result<Output, Failure> {
        let at = |resource: &str| ApiPath::admin("bus").join(resource);
        let dead_events = |consumer| at("consumers").join(consumer).join("dead-events");
        let confirmed = |consumer, response: Value| match response["success"].as_bool() {
            Some(true) => Ok(Output::Json(Value::Null)),
            _ => Err(client.error(&dead_events(consumer), "the consumer rejected the operation")),
        };
        Ok(match self {
            Self::Status => Output::Json(client.get(&at("status"))?),
            Self::Nodes => Output::table(client.get(&at("nodes"))?, &NODE_COLUMNS),
            Self::Services => Output::table(client.get(&at("services"))?, &SERVICE_COLUMNS),
            Self::Handlers { service } => {
                let service: Value = client.get(&at("services").join(service))?;
                Output::table(service["handlers"].clone(), &HANDLER_COLUMNS)
            }
            Self::Pin { service } => client.put(&at("services").join(service), &Value::Null)?.into(),
            Self::Unpin { service } => client.delete(&at("services").join(service))?.into(),
            Self::Requests { limit } => {
                Output::table(client.get(&at("requests").query("limit", limit))?, &REQUEST_COLUMNS)
            }
            Self::Events { after, limit, context } => {
                let page = at("events").query("after", after).query("limit", limit);
                let json: Value = client.get(&page.query_opt("context", context.as_ref()))?;
                Output::Either { text: table(items(&json["events"]), &EVENT_COLUMNS), json }
            }
            Self::Consumers => Output::table(client.get(&at("consumers"))?, &CONSUMER_COLUMNS),
            Self::ConsumerStatus { consumer } => Output::Json(client.get(&at("consumers").join(consumer))?),
            Self::RetryDeadEvent { consumer, sequence, retry } => {
                let event = dead_events(consumer).join(sequence).query("retry", retry);
                confirmed(consumer, client.put(&event, &Value::Null)?)?
            }
            Self::ProcessDeadEvents { consumer } => {
                confirmed(consumer, client.post(&dead_events(consumer).join("process"), &Value::Null)?)?
            }
            Self::DeleteDeadEvent { consumer, sequence } => {
                confirmed(consumer, client.delete(&dead_events(consumer).join(sequence))?)?
            }
            Self::Performance => Output::table(client.get(&at("performance"))?, &PERFORMANCE_COLUMNS),
        })
    }
}
