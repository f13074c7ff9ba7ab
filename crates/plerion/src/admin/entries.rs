//! `plerion admin entries`.

use std::io::Write;

use plerion_clock::SystemClock;
use plerion_config::Settings;
use plerion_ledger::LedgerId;

use crate::failure::Failure;
use crate::shared;

/// Bytes that are read from bookies at a time.
const PART: usize = 1 << 20;

/// Writes the entries of a ledger from `first` on to `out`, one a line: number, length, and the bytes in hexadecimal
/// digits, apart by tabs. Waits for more until the ledger is closed.
pub(super) async fn follow(
    settings: &Settings,
    ledger: LedgerId,
    first: u64,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    let metadata = shared::metadata_if_set(settings).await?;
    let tree = shared::bookies(settings, metadata.as_ref()).await?;
    let store = shared::ledgers(settings, tree, SystemClock::shared(), None).await?;
    let mut follower = store.follow(ledger, first).await?;
    loop {
        let entries = follower.next(PART).await?;
        if entries.is_empty() {
            return Ok(());
        }
        for entry in entries {
            let bytes: String = entry.bytes.iter().map(|byte| format!("{byte:02x}")).collect();
            writeln!(out, "{}\t{}\t{bytes}", entry.id, entry.bytes.len()).map_err(Failure::Output)?;
        }
        out.flush().map_err(Failure::Output)?;
    }
}
