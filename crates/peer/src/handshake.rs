//! Both ends prove who they are.
//!
//! Each sends its name and a challenge, and answers the other's with HMAC-SHA-256 under the cluster's secret over: a label, who
//! answers, whether it dialled, both names and both challenges. An answer is worth nothing on another connection, in the
//! other direction, or for another name. Over TLS it covers the session too: somebody in the middle, whatever certificate
//! he has, cannot pass it on.

use bytes::Bytes;
use hmac::{Hmac, Mac};
use sha2::Sha256;

use crate::frame::{Frame, FrameError, Kind, Tag, VERSION};

/// Bytes of a challenge.
pub const CHALLENGE: usize = 32;

const LABEL: &[u8] = b"plerion-peer-1";

/// What an end knows before it talks.
#[derive(Clone)]
pub struct Identity {
    /// Its name.
    pub name: String,
    /// What all brokers of the cluster know.
    pub secret: Bytes,
    /// What only the two ends of the stream know: keying material exported from its TLS session. Empty without TLS.
    pub session: Bytes,
}

/// Why an end is not believed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HandshakeError {
    /// Not a frame of a handshake.
    #[error(transparent)]
    Frame(#[from] FrameError),
    /// Something else than was due.
    #[error("unexpected {0:?} frame during the handshake")]
    Unexpected(Kind),
    /// The other end begins at a version this one does not speak.
    #[error("unsupported peer protocol version {0}; the highest supported is {VERSION}")]
    Version(u8),
    /// The name is not the one dialled, or no text.
    #[error("unexpected peer identity {0:?}")]
    Name(String),
    /// It does not know the secret.
    #[error("failed to authenticate {0}: wrong cluster secret")]
    Proof(String),
}

/// A handshake of one end.
pub struct Handshake {
    identity: Identity,
    dialled: bool,
    expected: Option<String>,
    challenge: [u8; CHALLENGE],
    other: Option<(String, Bytes)>,
}

impl Handshake {
    /// A handshake with a challenge that is never used twice. Who dials says whom it expects.
    #[must_use]
    pub fn new(identity: Identity, expected: Option<String>, challenge: [u8; CHALLENGE]) -> Self {
        Self { identity, dialled: expected.is_some(), expected, challenge, other: None }
    }

    /// What is said first, by both.
    #[must_use]
    pub fn hello(&self) -> Frame {
        let challenge = Bytes::copy_from_slice(&self.challenge);
        Frame::new(Kind::Hello).with(Tag::Name, self.identity.name.clone()).with(Tag::Challenge, challenge)
    }

    /// Takes the other's HELLO and gives the answer to it.
    ///
    /// # Errors
    /// [`HandshakeError`]; the connection is to be closed.
    pub fn hello_received(&mut self, frame: &Frame) -> Result<Frame, HandshakeError> {
        if frame.kind != Kind::Hello {
            return Err(HandshakeError::Unexpected(frame.kind));
        }
        if frame.version > VERSION {
            return Err(HandshakeError::Version(frame.version));
        }
        let name = String::from_utf8_lossy(frame.bytes(Tag::Name)?).into_owned();
        let is_expected = self.expected.as_ref().is_none_or(|expected| *expected == name);
        if !is_expected || name == self.identity.name {
            return Err(HandshakeError::Name(name));
        }
        let challenge = frame.bytes(Tag::Challenge)?.clone();
        if challenge.len() != CHALLENGE {
            return Err(FrameError::Field { kind: Kind::Hello, tag: Tag::Challenge }.into());
        }
        let proof = self.mac(&self.identity.name, self.dialled, &name, &self.challenge, &challenge);
        self.other = Some((name, challenge));
        Ok(Frame::new(Kind::Proof).with(Tag::Proof, Bytes::copy_from_slice(&proof.finalize().into_bytes())))
    }

    /// Takes the other's answer and gives its name, which is proven now.
    ///
    /// # Errors
    /// [`HandshakeError`]; the connection is to be closed.
    pub fn proof_received(&self, frame: &Frame) -> Result<String, HandshakeError> {
        let Some((name, challenge)) = self.other.as_ref().filter(|_| frame.kind == Kind::Proof) else {
            return Err(HandshakeError::Unexpected(frame.kind));
        };
        let expected = self.mac(name, !self.dialled, &self.identity.name, challenge, &self.challenge);
        // Compared in constant time.
        expected.verify_slice(frame.bytes(Tag::Proof)?).map_err(|_| HandshakeError::Proof(name.clone()))?;
        Ok(name.clone())
    }

    fn mac(&self, prover: &str, dialled: bool, verifier: &str, own: &[u8], asked: &[u8]) -> Hmac<Sha256> {
        // HMAC takes keys of any length.
        let mut mac =
            <Hmac<Sha256> as Mac>::new_from_slice(&self.identity.secret).expect("HMAC takes keys of any length");
        let parts = [LABEL, prover.as_bytes(), &[u8::from(dialled)], verifier.as_bytes(), own, asked];
        let session = (!self.identity.session.is_empty()).then_some(&*self.identity.session);
        for part in parts.into_iter().chain(session) {
            mac.update(&(part.len() as u64).to_be_bytes());
            mac.update(part);
        }
        mac
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair(secrets: [&'static str; 2]) -> [Handshake; 2] {
        within(secrets, ["", ""])
    }

    fn within(secrets: [&'static str; 2], sessions: [&'static str; 2]) -> [Handshake; 2] {
        let identity = |name: &str, end: usize| Identity {
            name: name.to_owned(),
            secret: secrets[end].into(),
            session: sessions[end].into(),
        };
        [
            Handshake::new(identity("a", 0), Some("b".to_owned()), [1; CHALLENGE]),
            Handshake::new(identity("b", 1), None, [2; CHALLENGE]),
        ]
    }

    #[test]
    fn both_learn_who_the_other_is() {
        let [mut a, mut b] = pair(["s", "s"]);
        let (from_a, from_b) = (a.hello_received(&b.hello()).unwrap(), b.hello_received(&a.hello()).unwrap());
        assert_eq!(a.proof_received(&from_b), Ok("b".to_owned()));
        assert_eq!(b.proof_received(&from_a), Ok("a".to_owned()));
    }

    #[test]
    fn without_the_secret_nobody_is_believed() {
        let [mut a, mut b] = pair(["s", "t"]);
        let from_a = a.hello_received(&b.hello()).unwrap();
        b.hello_received(&a.hello()).unwrap();
        assert_eq!(b.proof_received(&from_a), Err(HandshakeError::Proof("a".to_owned())));
    }

    #[test]
    fn ones_own_answer_sent_back_proves_nothing() {
        let [mut a, mut b] = pair(["s", "s"]);
        let from_a = a.hello_received(&b.hello()).unwrap();
        b.hello_received(&a.hello()).unwrap();
        assert_eq!(a.proof_received(&from_a), Err(HandshakeError::Proof("b".to_owned())));
    }

    #[test]
    fn an_answer_that_somebody_in_the_middle_passes_on_proves_nothing() {
        for (sessions, is_believed) in [(["one", "one"], true), (["one", "other"], false), (["one", ""], false)] {
            let [mut a, mut b] = within(["s", "s"], sessions);
            let from_a = a.hello_received(&b.hello()).unwrap();
            b.hello_received(&a.hello()).unwrap();
            assert_eq!(b.proof_received(&from_a).is_ok(), is_believed, "{sessions:?}");
        }
    }

    #[test]
    fn another_name_or_a_later_version_is_refused() {
        let [mut a, _] = pair(["s", "s"]);
        let stranger = Frame::new(Kind::Hello).with(Tag::Name, "c").with(Tag::Challenge, vec![0; CHALLENGE]);
        assert_eq!(a.hello_received(&stranger), Err(HandshakeError::Name("c".to_owned())));
        let mut later = Frame::new(Kind::Hello).with(Tag::Name, "b").with(Tag::Challenge, vec![0; CHALLENGE]);
        later.version = 2;
        assert_eq!(a.hello_received(&later), Err(HandshakeError::Version(2)));
        assert_eq!(a.proof_received(&later), Err(HandshakeError::Unexpected(Kind::Hello)));
    }
}
