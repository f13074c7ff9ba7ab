//! Finds the table in an exported file: its encoding, separator, header row and columns.

use csv::StringRecord;

use super::{LineError, cell};

/// The required columns.
const COLUMNS: [&str; 7] = ["seconds", "bundle", "broker", "rate_in", "rate_out", "bytes_in", "bytes_out"];

/// Other names of columns, normalised, with the index of the column.
const ALIASES: [(&str, usize); 7] = [
    ("time", 0),
    ("timestamp", 0),
    ("host", 2),
    ("msgratein", 3),
    ("msgrateout", 4),
    ("msgthroughputin", 5),
    ("msgthroughputout", 6),
];

const SEPARATORS: [u8; 4] = [b',', b';', b'\t', b'|'];

/// The header must be among this many first rows.
const MAX_TITLE_ROWS: usize = 50;

/// One data row.
pub(super) struct Row {
    pub(super) line: u64,
    pub(super) at: f64,
    pub(super) bundle: String,
    pub(super) broker: String,
    pub(super) rates: [f64; 2],
    pub(super) bytes: [f64; 2],
}

/// Decodes UTF-8, UTF-16 with a byte-order mark, or else ISO-8859-1, and normalises line ends.
pub(super) fn decode(bytes: &[u8]) -> String {
    let utf16 = |body: &[u8], unit: fn([u8; 2]) -> u16| {
        String::from_utf16_lossy(&body.as_chunks().0.iter().copied().map(unit).collect::<Vec<_>>())
    };
    let text = match bytes {
        [0xff, 0xfe, body @ ..] => utf16(body, u16::from_le_bytes),
        [0xfe, 0xff, body @ ..] => utf16(body, u16::from_be_bytes),
        _ => String::from_utf8(bytes.to_vec()).unwrap_or_else(|_| bytes.iter().copied().map(char::from).collect()),
    };
    text.replace("\r\n", "\n").replace('\r', "\n")
}

/// A table whose header has been found.
pub(super) struct Table<'a> {
    text: &'a str,
    separator: u8,
    header: StringRecord,
    header_line: u64,
    /// The position of each of [`COLUMNS`].
    positions: [usize; COLUMNS.len()],
}

impl<'a> Table<'a> {
    /// Takes the row and separator that yield the most known columns as the header.
    pub(super) fn find(text: &'a str) -> Result<Self, LineError> {
        let rows = |separator: u8| records(text, separator).take(MAX_TITLE_ROWS).map(move |row| (separator, row));
        let missing = |row: &StringRecord| (0..COLUMNS.len()).filter(|column| matches(row, *column).is_empty()).count();
        let best = SEPARATORS.into_iter().flat_map(rows).min_by_key(|(_, (_, row))| missing(row));
        let (separator, (header_line, header)) = best.unwrap_or_else(|| (b',', (1, StringRecord::new())));
        let mut positions = [0; COLUMNS.len()];
        for (column, position) in positions.iter_mut().enumerate() {
            let found = matches(&header, column);
            let [only] = found[..] else {
                let problem = if found.is_empty() { "missing" } else { "duplicated" };
                let message =
                    format!("column {} is {problem}: the header needs {}", COLUMNS[column], COLUMNS.join(","));
                return Err(LineError { line: header_line, message });
            };
            *position = only;
        }
        Ok(Self { text, separator, header, header_line, positions })
    }

    /// Reads the data rows, skipping empty rows, comments and repeated headers.
    pub(super) fn rows(&self) -> Result<Vec<Row>, LineError> {
        let data =
            || records(self.text, self.separator).filter(|(line, row)| *line > self.header_line && *row != self.header);
        let has_decimal_comma = |row: &StringRecord| {
            self.positions[3..].iter().filter_map(|position| row.get(*position)).any(cell::has_decimal_comma)
        };
        let decimal_comma = data().any(|(_, row)| has_decimal_comma(&row));
        let rows = data()
            .map(|(line, row)| self.row(line, &row, decimal_comma).map_err(|message| LineError { line, message }));
        let rows = rows.collect::<Result<Vec<_>, _>>()?;
        if rows.is_empty() {
            let message = "the trace has no data: write at least one line".to_owned();
            return Err(LineError { line: self.header_line + 1, message });
        }
        Ok(rows)
    }

    fn row(&self, line: u64, row: &StringRecord, decimal_comma: bool) -> Result<Row, String> {
        let is_short = self.positions.iter().any(|position| *position >= row.len());
        if is_short || row.iter().skip(self.header.len()).any(|extra| !extra.is_empty()) {
            return Err(format!("the row has {} values, but the header has {}", row.len(), self.header.len()));
        }
        let text = |column: usize| &row[self.positions[column]];
        let invalid = |column: usize, hint: &str| format!("{} is {:?}: write {hint}", COLUMNS[column], text(column));
        let name = |column: usize| match text(column) {
            "" => Err(invalid(column, "a name")),
            name => Ok(name.to_owned()),
        };
        let number = |column: usize| {
            cell::number(text(column), decimal_comma)
                .ok_or_else(|| invalid(column, "a number from 0 to 1e15, without thousands separators"))
        };
        Ok(Row {
            line,
            at: cell::seconds(text(0), decimal_comma)
                .ok_or_else(|| invalid(0, "seconds, a Unix time or an ISO 8601 time such as 2025-01-31T12:00:00Z"))?,
            bundle: name(1)?,
            broker: name(2)?,
            rates: [number(3)?, number(4)?],
            bytes: [number(5)?, number(6)?],
        })
    }
}

/// Returns the rows that are neither empty nor comments, with their line numbers.
fn records(text: &str, separator: u8) -> impl Iterator<Item = (u64, StringRecord)> {
    let mut builder = csv::ReaderBuilder::new();
    builder.delimiter(separator).has_headers(false).flexible(true).trim(csv::Trim::All);
    // A flexible reader of valid UTF-8 in memory has no errors to report.
    let rows = builder.from_reader(text.as_bytes()).into_records().flatten();
    rows.filter(|row| row.iter().any(|value| !value.is_empty()) && !row[0].starts_with('#')).map(|row| {
        // A record's position precedes the blank lines that the reader skipped.
        let (line, byte) = row.position().map_or((1, 0), |position| (position.line(), position.byte() as usize));
        (line + text.bytes().skip(byte).take_while(|byte| *byte == b'\n').count() as u64, row)
    })
}

/// Returns the positions in a header that name a column. Its own name takes precedence over aliases.
fn matches(header: &StringRecord, column: usize) -> Vec<usize> {
    let normalised = |name: &str| name.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "");
    let positions = |is_match: &dyn Fn(&str) -> bool| -> Vec<usize> {
        (0..header.len()).filter(|position| is_match(&normalised(&header[*position]))).collect()
    };
    let exact = positions(&|name| name == normalised(COLUMNS[column]));
    if exact.is_empty() { positions(&|name| ALIASES.contains(&(name, column))) } else { exact }
}
