//! The requests of each workload and the handlers that serve them.

use std::time::Duration;

use plerion_bus_client::wire::Text;
use plerion_bus_client::wire::typed::{
    DecoratedDomainCommandMessage, DomainCommandMessage, DomainCommandResponseMessage, DomainEventMessage, Object,
    SerializedAggregateState, SerializedPayload, Typed,
};
use plerion_bus_client::{Builder, Bytes, Call, Client, Failure, envelope};
use serde_json::json;

use super::args::Workload;
use super::{BusArgs, BusError};

/// Events per snapshot. Without snapshots, commands would slow down as the histories grow.
const SNAPSHOT_INTERVAL: usize = 5;

/// The template of a workload's requests.
pub(super) enum Requests {
    Relayed { payload_type: Text, payload: Bytes, response_bytes: usize },
    Commands { payload_type: Text, payload: SerializedPayload, aggregates: u64 },
}

impl Requests {
    pub(super) fn new(args: &BusArgs) -> Self {
        let (payload_type, size) = (Text::from(args.payload_type()), args.size as usize);
        if args.workload == Workload::Command {
            Self::Commands { payload: document(&payload_type, size), payload_type, aggregates: args.aggregates.get() }
        } else {
            Self::Relayed { payload_type, payload: vec![b'x'; size].into(), response_bytes: args.response_bytes() }
        }
    }

    /// Sends a request with a fresh ID and checks its response.
    pub(super) async fn send(&self, client: &Client, number: u64) -> Result<(), BusError> {
        let is_expected = match self {
            Self::Relayed { payload_type, payload, response_bytes } => {
                client.request(payload_type.clone(), payload.clone()).await?.len() == *response_bytes
            }
            Self::Commands { payload_type, payload, aggregates } => {
                let aggregate_id = Some(Text::from(format!("{payload_type}-{}", number % aggregates)));
                let (serialized_payload, lock_id) = (payload.clone(), aggregate_id.clone());
                let command = DomainCommandMessage { serialized_payload, aggregate_id, lock_id, ..Default::default() };
                let response = client.call(Call::enveloped(payload_type.clone(), &command)).await?;
                envelope::open(&response)?.is_some_and(|body| body.is::<DomainEventMessage>())
            }
        };
        if is_expected { Ok(()) } else { Err(BusError::UnexpectedResponse) }
    }
}

pub(super) fn register(builder: Builder, args: &BusArgs) -> Builder {
    let (payload_type, service_time) = (args.payload_type(), Duration::from_millis(args.service_time_ms.into()));
    let response = Bytes::from(vec![b'x'; args.response_bytes()]);
    let respond = move |_| after(service_time, response.clone());
    match args.workload {
        Workload::Request => builder.handler(&payload_type, respond),
        Workload::Query => builder.query(&payload_type, respond),
        Workload::Command => {
            let serialized_payload = document("BenchEvent", args.response_bytes());
            let event =
                DomainEventMessage { serialized_payload, context: "bench".into(), ..Default::default() }.to_object();
            builder.aggregate_command(&payload_type, move |request| {
                let event = event.clone();
                envelope::respond(request, move |command| after(service_time, decide(&command, event)))
            })
        }
    }
}

fn decide(command: &DecoratedDomainCommandMessage, event: Object) -> Object {
    let serialized_aggregate_state = (command.event_stream.0.len() + 1 >= SNAPSHOT_INTERVAL).then(|| {
        let SerializedPayload { serialized_object, object_class } = document("BenchState", 0);
        SerializedAggregateState { serialized_object, object_class }
    });
    DomainCommandResponseMessage {
        domain_event_message: Some(event),
        serialized_aggregate_state,
        aggregate_deleted: false,
    }
    .to_object()
}

async fn after<T>(service_time: Duration, response: T) -> Result<T, Failure> {
    if !service_time.is_zero() {
        tokio::time::sleep(service_time).await;
    }
    Ok(response)
}

fn document(name: &str, size: usize) -> SerializedPayload {
    let class = format!("bench.{name}");
    SerializedPayload::new(&class, json!([class, {"data": "x".repeat(size)}]).to_string())
}
