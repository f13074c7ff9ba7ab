//! A consumer or reader that resumes after reconnecting.

use plerion_resources::names::TopicName;
use plerion_wire::proto::base_command::Type;
use plerion_wire::proto::command_subscribe::{InitialPosition, SubType};
use plerion_wire::proto::{
    BaseCommand, CommandAck, CommandCloseConsumer, CommandFlow, CommandSubscribe, MessageIdData,
};
use tokio_util::sync::CancellationToken;

use super::connection::{Connection, command};
use super::error::Retries;
use super::message::{self, Message};
use super::{Dialer, Error};

const RECEIVE_QUEUE: u32 = 1000;

/// What a consumer attaches to.
#[derive(Clone, Debug)]
pub(crate) enum Subscription {
    /// A named subscription; `start` applies only if it does not exist yet.
    Durable { name: String, kind: SubType, start: InitialPosition },
    /// A temporary subscription that begins at `start`.
    Reader { start: MessageIdData },
}

/// A consumer of one topic or partition.
pub(crate) struct Consumer<'a> {
    dialer: &'a Dialer,
    topic: &'a TopicName,
    subscription: Subscription,
    /// The last entry that a reader has handled; it resumes there.
    last_read: Option<MessageIdData>,
}

impl<'a> Consumer<'a> {
    pub(crate) fn new(dialer: &'a Dialer, topic: &'a TopicName, subscription: Subscription) -> Self {
        Self { dialer, topic, subscription, last_read: None }
    }

    /// Passes messages to `handle` until `stop` is cancelled.
    ///
    /// An entry is acknowledged only if `handle` returned `true` for all of its messages.
    pub(crate) async fn run(
        mut self,
        stop: &CancellationToken,
        mut handle: impl FnMut(&Message) -> bool,
    ) -> Result<(), Error> {
        while let Some(connection) = stop.run_until_cancelled(self.subscribe()).await {
            let mut connection = connection?;
            match stop.run_until_cancelled(self.deliver(&mut connection, &mut handle)).await {
                Some(Err(error)) if error.is_transient() => {}
                outcome => return outcome.unwrap_or(Ok(())).and(close(connection).await),
            }
        }
        Ok(())
    }

    async fn subscribe(&self) -> Result<Connection, Error> {
        let mut retries = Retries::default();
        loop {
            match self.try_subscribe().await {
                Ok(connection) => return Ok(connection),
                Err(error) => retries.after(error).await?,
            }
        }
    }

    async fn try_subscribe(&self) -> Result<Connection, Error> {
        let mut request = CommandSubscribe { topic: self.topic.to_string(), ..Default::default() };
        match &self.subscription {
            Subscription::Durable { name, kind, start } => {
                request.subscription.clone_from(name);
                request.set_sub_type(*kind);
                request.set_initial_position(*start);
            }
            Subscription::Reader { start } => {
                request.subscription = format!("reader-{}", uuid::Uuid::new_v4().simple());
                request.durable = Some(false);
                request.start_message_id = Some(self.last_read.as_ref().unwrap_or(start).clone());
            }
        }
        let mut connection = self.dialer.connect_to_owner(self.topic).await?;
        connection.queue(&BaseCommand { subscribe: Some(request.into()), ..command(Type::Subscribe) });
        connection.response(Type::Success).await?;
        connection.queue(&flow(RECEIVE_QUEUE));
        Ok(connection)
    }

    /// Delivers messages until `handle` declines one.
    async fn deliver(
        &mut self,
        connection: &mut Connection,
        handle: &mut impl FnMut(&Message) -> bool,
    ) -> Result<(), Error> {
        let position = |id: &MessageIdData| (id.ledger_id, id.entry_id);
        let mut used_permits = 0_u32;
        loop {
            let (delivery, entry) = connection.receive(Type::Message).await?;
            let delivery = delivery.message.unwrap_or_default();
            let (messages, permits) = message::decode(&delivery, &entry)?;
            let id = delivery.message_id;
            let is_repeated = self.last_read.as_ref().map(position) == Some(position(&id));
            if !is_repeated && !messages.iter().all(&mut *handle) {
                return Ok(());
            }
            // The messages of a non-persistent topic all have the same ID.
            if matches!(self.subscription, Subscription::Reader { .. }) && self.topic.is_persistent() {
                self.last_read = Some(id.clone());
            }
            let ack = CommandAck { message_id: vec![id], ..Default::default() };
            connection.queue(&BaseCommand { ack: Some(ack.into()), ..command(Type::Ack) });
            used_permits = used_permits.saturating_add(permits);
            if used_permits >= RECEIVE_QUEUE / 2 {
                connection.queue(&flow(std::mem::take(&mut used_permits)));
            }
        }
    }
}

fn flow(message_permits: u32) -> BaseCommand {
    BaseCommand { flow: Some(CommandFlow { consumer_id: 0, message_permits }.into()), ..command(Type::Flow) }
}

/// Closes the consumer; the response confirms that the broker has processed the queued acknowledgements.
async fn close(mut connection: Connection) -> Result<(), Error> {
    let request = CommandCloseConsumer::default();
    connection.queue(&BaseCommand { close_consumer: Some(request.into()), ..command(Type::CloseConsumer) });
    match connection.response(Type::Success).await {
        Ok(_) | Err(Error::Unloaded) => Ok(()),
        Err(error) => Err(error),
    }
}
