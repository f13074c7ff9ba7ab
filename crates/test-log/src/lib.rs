//! Captures the log output of one test.
//!
//! A pattern is an event name followed by fields, each with or without a value: `state_forced connection to=CLOSING`.

use std::io;
use std::sync::LazyLock;
use std::time::Duration;

use tokio::sync::watch;
use tracing::Dispatch;
use tracing::level_filters::LevelFilter;
use tracing::subscriber::DefaultGuard;

/// Only a test that has already failed waits this long.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// While only one subscriber exists, `tracing` caches a callsite's interest from the first thread that reaches it, so a
/// test without a subscriber would disable the callsite for the one that has it. With two, `tracing` asks them all.
static SECOND_SUBSCRIBER: LazyLock<Dispatch> =
    LazyLock::new(|| tracing_subscriber::fmt().with_max_level(LevelFilter::OFF).into());

/// The log of the current thread, and of threads that inherit its subscriber, until this is dropped.
pub struct Log {
    text: watch::Receiver<String>,
    _subscriber: DefaultGuard,
}

impl Log {
    /// Starts capturing at every level.
    pub fn capture() -> Self {
        LazyLock::force(&SECOND_SUBSCRIBER);
        let (sender, text) = watch::channel(String::new());
        let subscriber = tracing_subscriber::fmt().with_ansi(false).with_max_level(LevelFilter::TRACE);
        let subscriber = subscriber.with_writer(move || Writer(sender.clone())).finish();
        Self { text, _subscriber: tracing::subscriber::set_default(subscriber) }
    }

    /// Returns the number of lines that match `pattern` so far.
    pub fn count(&self, pattern: &str) -> usize {
        self.text.borrow().lines().filter(|line| matches(line, pattern)).count()
    }

    /// Waits for a line that matches `pattern`.
    ///
    /// # Panics
    /// If none appears within a minute.
    pub async fn wait_for(&self, pattern: &str) {
        let mut text = self.text.clone();
        let logged = text.wait_for(|text| text.lines().any(|line| matches(line, pattern)));
        let is_logged = matches!(tokio::time::timeout(WAIT_TIMEOUT, logged).await, Ok(Ok(_)));
        assert!(is_logged, "{pattern} is not in:\n{}", *self.text.borrow());
    }
}

fn matches(line: &str, pattern: &str) -> bool {
    let (name, fields) = pattern.split_once(' ').unwrap_or((pattern, ""));
    let has = |field: &str| {
        line.split(' ').any(|word| word.split_once('=').is_some_and(|(key, _)| field == key || field == word))
    };
    line.contains(name) && has(&format!("event={name}")) && fields.split_whitespace().all(has)
}

struct Writer(watch::Sender<String>);

impl io::Write for Writer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.send_modify(|text| text.push_str(&String::from_utf8_lossy(bytes)));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::Log;

    #[test]
    fn event_is_captured_although_a_thread_without_a_subscriber_logged_it_first() {
        let log = Log::capture();
        let emit = || tracing::info!(event = %"opened", port = 30, "listener");
        std::thread::spawn(emit).join().unwrap();
        emit();
        assert_eq!(["opened", "opened port", "opened port=30"].map(|pattern| log.count(pattern)), [1; 3]);
        assert_eq!(["open", "opened listener", "opened port=3"].map(|pattern| log.count(pattern)), [0; 3]);
    }
}
