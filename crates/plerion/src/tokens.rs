//! `plerion tokens`: keys and JSON Web Tokens for token authentication.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use clap::Subcommand;
use plerion_auth::issue::{self, Claims};
use plerion_clock::SystemClock;

use crate::failure::Failure;
use crate::values;

/// The multi-letter short options of `pulsar tokens`, and the long options they stand for.
pub(crate) const SPELLINGS: [(&str, &str); 1] = [("-sk", "--secret-key")];

/// Commands about tokens.
#[derive(Debug, Subcommand)]
pub(crate) enum Tokens {
    /// Generate a random key for tokenSecretKey.
    CreateSecretKey {
        /// Write the key to this new file, readable only by its owner, instead of standard output.
        #[arg(short, long, value_name = "FILE")]
        output: Option<PathBuf>,
        /// Encode the key in Base64, for use as data:;base64,KEY.
        #[arg(short, long)]
        base64: bool,
    },
    /// Create a token signed with HS256.
    Create {
        /// The key, as in tokenSecretKey: a file, file:///PATH or data:;base64,KEY. Also -sk.
        #[arg(long, value_name = "KEY")]
        secret_key: String,
        /// The role that the token authenticates.
        #[arg(short, long, value_name = "ROLE", value_parser = clap::builder::NonEmptyStringValueParser::new())]
        subject: String,
        /// How long the token is valid, such as 12h, 30d or 1y [default: forever].
        #[arg(short, long, value_name = "DURATION", value_parser = values::seconds)]
        expiry_time: Option<i64>,
        /// The audience, for brokers that set tokenAudience.
        #[arg(long)]
        audience: Option<String>,
    },
}

/// Runs the command and returns the bytes to print.
pub(crate) fn run(command: &Tokens) -> Result<Vec<u8>, Failure> {
    match command {
        Tokens::CreateSecretKey { output, base64 } => {
            let key = issue::secret_key().map_err(Failure::Token)?;
            let key = if *base64 { BASE64.encode(key).into_bytes() } else { key };
            let Some(path) = output else { return Ok(key) };
            write_new(path, &key).map_err(|cause| Failure::System { what: "create the key file", cause })?;
            Ok(Vec::new())
        }
        Tokens::Create { secret_key, subject, expiry_time, audience } => {
            let now = SystemClock::shared().wall_ms() / 1000;
            let expires_at = expiry_time.map(|lifetime| now.saturating_add_signed(lifetime));
            let claims = Claims { subject, audience: audience.as_deref(), expires_at };
            Ok((issue::token(secret_key, &claims).map_err(Failure::Token)? + "\n").into_bytes())
        }
    }
}

/// Fails if the file exists: replacing a key would invalidate every token signed with it.
fn write_new(path: &Path, key: &[u8]) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    file.write_all(key)?;
    file.sync_all()
}
