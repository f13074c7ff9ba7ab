//! The failure of a request and what it implies about the handler's effect.

use std::fmt;

use crate::Text;
use crate::cbor::{Field, Reader, Result, Writer, record};

record! {
    /// The error carried by a [`Response`](crate::Response).
    pub struct Failure {
        /// The Java class that callers match on; see [`names::exception`](crate::names::exception).
        "exceptionClassName" => exception_class_name: Text,
        /// A description for humans.
        "message" => message: Option<Text>,
        /// The handler's stack trace.
        "stackTrace" => stack_trace: Option<Text>,
    }
    extension {
        /// Plerion extension, sent only to peers that offered the `outcome` capability.
        "outcome" => outcome: Option<Outcome>,
    }
}

impl Failure {
    /// Creates a failure without a stack trace or an outcome.
    pub fn new(class: impl Into<Text>, message: impl Into<Text>) -> Self {
        Self { exception_class_name: class.into(), message: Some(message.into()), ..Self::default() }
    }

    /// Sets the outcome.
    #[must_use]
    pub fn with_outcome(self, outcome: Outcome) -> Self {
        Self { outcome: Some(outcome), ..self }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.exception_class_name)?;
        self.message.iter().try_for_each(|message| write!(formatter, ": {message}"))
    }
}

impl std::error::Error for Failure {}

/// How far a failed request got.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// The request was not dispatched; a retry runs.
    Refused,
    /// No handler was available; a retry runs.
    NoHandler,
    /// The handler responded with a failure; a retry gets the same response.
    Failed,
    /// The request was dispatched but no response arrived; the effect happened zero or one times.
    Indeterminate,
}

impl Outcome {
    /// Returns the name used on the wire.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Refused => "refused",
            Self::NoHandler => "no_handler",
            Self::Failed => "failed",
            Self::Indeterminate => "indeterminate",
        }
    }
}

impl Field for Outcome {
    /// Reads an unknown name as indeterminate, the one outcome that promises nothing.
    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        let name = Text::read(reader)?;
        let definite = [Self::Refused, Self::NoHandler, Self::Failed];
        Ok(definite.into_iter().find(|outcome| name == outcome.as_str()).unwrap_or(Self::Indeterminate))
    }

    fn write(&self, writer: &mut Writer) {
        writer.text(self.as_str());
    }
}
