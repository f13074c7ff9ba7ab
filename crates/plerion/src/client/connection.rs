//! One authenticated connection to a broker, with at most one request in flight.

use std::io;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use plerion_auth::Login;
use plerion_wire::proto::base_command::Type;
use plerion_wire::proto::{BaseCommand, CommandConnect};
use plerion_wire::{Frame, encode, frame};
use prost::Message as _;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

use super::Error;

pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const PROTOCOL_VERSION: i32 = 21;
const DEFAULT_MAX_MESSAGE_BYTES: usize = 5 << 20;
const READ_BYTES: usize = 16 << 10;

/// A TCP or TLS stream.
pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

pub(super) struct Connection {
    stream: Box<dyn Stream>,
    input: BytesMut,
    output: BytesMut,
    pub(super) max_message_size: usize,
}

/// Returns a command of the given type, for the caller to fill in.
pub(super) fn command(kind: Type) -> BaseCommand {
    BaseCommand { r#type: kind.into(), ..BaseCommand::default() }
}

impl Connection {
    pub(super) async fn handshake(stream: Box<dyn Stream>, login: Option<&Login>) -> Result<Self, Error> {
        let connect = CommandConnect {
            client_version: concat!("Plerion-cli-", env!("CARGO_PKG_VERSION")).into(),
            protocol_version: Some(PROTOCOL_VERSION),
            auth_method_name: login.map(|login| login.method().into()),
            auth_data: login.map(Login::data).transpose()?.map(Bytes::from),
            ..Default::default()
        };
        let (input, output) = Default::default();
        let mut connection = Self { stream, input, output, max_message_size: DEFAULT_MAX_MESSAGE_BYTES };
        connection.queue(&BaseCommand { connect: Some(connect.into()), ..command(Type::Connect) });
        let connected = connection.response(Type::Connected).await?.connected.unwrap_or_default();
        if let Some(limit) = connected.max_message_size.and_then(|limit| usize::try_from(limit).ok()) {
            connection.max_message_size = limit;
        }
        Ok(connection)
    }

    /// Queues a command. The queue is flushed before the connection waits for input.
    pub(super) fn queue(&mut self, command: &BaseCommand) {
        encode::command(command, &mut self.output);
    }

    /// Queues a command that carries a message.
    pub(super) fn queue_with_payload(&mut self, command: &BaseCommand, payload: &[u8]) {
        encode::command_with_payload(command, payload.len(), &mut self.output);
        self.output.extend_from_slice(payload);
    }

    /// Waits for the response to a queued request.
    pub(super) async fn response(&mut self, kind: Type) -> Result<BaseCommand, Error> {
        Ok(timeout(REQUEST_TIMEOUT, self.receive(kind)).await??.0)
    }

    /// Waits for the next command of type `kind` and returns it with its payload. Cancellation-safe.
    pub(super) async fn receive(&mut self, kind: Type) -> Result<(BaseCommand, Bytes), Error> {
        loop {
            let bytes = self.next_frame().await?;
            let frame = Frame::parse(&bytes).map_err(Error::protocol)?;
            let command = BaseCommand::decode(frame.command).map_err(Error::protocol)?;
            match (command.r#type(), &command.error, &command.send_error) {
                (received, ..) if received == kind => return Ok((command, bytes.slice_ref(frame.payload))),
                (Type::Error, Some(error), _) => return Err(Error::rejected(error.error(), &error.message)),
                (Type::SendError, _, Some(error)) => return Err(Error::rejected(error.error(), &error.message)),
                (Type::CloseProducer | Type::CloseConsumer, ..) => return Err(Error::Unloaded),
                (Type::Ping, ..) => self.output.extend_from_slice(&encode::PONG),
                _ => {}
            }
        }
    }

    async fn next_frame(&mut self) -> Result<Bytes, Error> {
        let limit = frame::limit(self.max_message_size);
        loop {
            if let Some(frame) = frame::take(&mut self.input, limit).map_err(Error::protocol)? {
                return Ok(frame);
            }
            self.stream.write_all_buf(&mut self.output).await?;
            self.stream.flush().await?;
            self.input.reserve(READ_BYTES);
            if self.stream.read_buf(&mut self.input).await? == 0 {
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
            }
        }
    }
}
