//! Service commands. The handler runs at most once, so its event is stored even after the caller's deadline.

use bytes::Bytes;
use plerion_bus::{Call, CallError, LocalRequest, Responder, Target};
use plerion_evento_wire::typed::ServiceCommandMessage;
use plerion_evento_wire::{Failure, Text};
use plerion_eventstore::{Begin, Command, Commit, Error, Load, Transaction};
use uuid::Uuid;

use super::reply::Reply;
use super::retry::{Retry, give_up};
use crate::envelope;
use crate::worker::Context;

pub(crate) async fn handle(context: &Context, request: LocalRequest, responder: Responder) {
    let (envelope_id, command) = match open(&request) {
        Ok(opened) => opened,
        Err(failure) => return responder.refuse(failure),
    };
    let mut retry = Retry::within(request.timeout);
    let transaction = match retry.begin(&context.store, &command).await {
        Ok(Begin::Started(transaction)) => transaction,
        Ok(Begin::Completed(response)) => return responder.respond(response),
        Err(error) => return responder.refuse(give_up(&command, &error)),
    };
    let mut call = context.bus.call(Call {
        id: Uuid::new_v5(&request.id, b"service"),
        target: Target::AnyHandler,
        payload_type: request.payload_type,
        payload: request.payload,
        timeout: retry.remaining(),
        late_grace: context.config.store.response_ttl,
    });
    let (response, transaction) = match call.response().await {
        Ok(response) => (response, Some(transaction)),
        Err(CallError::NotSent(failure)) => return responder.refuse(failure),
        Err(CallError::Indeterminate(failure)) => {
            // A handler that never responds must not block its key for the whole grace period.
            drop(transaction);
            responder.indeterminate(failure);
            let Some(response) = call.late_response().await else { return };
            (response, None)
        }
    };
    match Reply::of_service(response, &envelope_id, context.now_ms()) {
        Ok(Reply::Store(commit)) => match store(context, &command, transaction, commit).await {
            Ok(response) => responder.respond(response),
            Err(error) => responder.indeterminate(give_up(&command, &error)),
        },
        Ok(Reply::Relay(response)) => responder.respond(response),
        Err(failure) => responder.indeterminate(failure),
    }
}

/// Commits the event of an effect that has happened, taking the lock again if it was released or lost.
async fn store<'a>(
    context: &'a Context,
    command: &Command,
    mut held: Option<Transaction<'a>>,
    commit: Commit,
) -> Result<Bytes, Error> {
    let mut retry = Retry::within(context.config.store.response_ttl);
    loop {
        let transaction = match held.take() {
            Some(transaction) => transaction,
            None => match retry.begin(&context.store, command).await? {
                Begin::Started(transaction) => transaction,
                Begin::Completed(response) => return Ok(response),
            },
        };
        match transaction.commit(commit.clone()).await {
            Ok(seq) => {
                tracing::debug!(
                    event = %"service_event_stored", payloadType = command.name, seq,
                    "stored service event"
                );
                return Ok(commit.response);
            }
            Err(error) => retry.back_off(error).await?,
        }
    }
}

/// Copies what the command needs, so that waiting for a late response does not keep the request's payload allocated.
fn open(request: &LocalRequest) -> Result<(Text, Command), Failure> {
    let (envelope, message) = envelope::open::<ServiceCommandMessage>(&request.payload)?;
    let [lock, aggregate_id] = [&message.lock_id, &message.aggregate_id].map(|id| id.as_deref().map(str::to_owned));
    let name = request.payload_type.clone();
    let command = Command { request_id: request.id, name, lock, aggregate_id, load: Load::Nothing };
    Ok((Text::from(&*envelope.correlation_id), command))
}
