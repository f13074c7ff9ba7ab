//! Results of command-line tools: tables for people, JSON for programs.

use std::io::IsTerminal;

use clap::ValueEnum;
use comfy_table::{CellAlignment, Table, presets};
use serde_json::{Value, json};

/// How results are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Aligned text.
    Table,
    /// The broker's JSON response.
    Json,
}

impl Format {
    /// Chooses tables on a terminal and JSON elsewhere.
    pub(crate) fn of_stdout() -> Self {
        if std::io::stdout().is_terminal() { Self::Table } else { Self::Json }
    }
}

/// A column's heading, and the JSON pointer to its value in each row.
pub(crate) type Column = (&'static str, &'static str);

/// The result of a command.
#[derive(Debug)]
pub(crate) enum Output {
    /// Printed unchanged in every format.
    Raw(Vec<u8>),
    /// Printed as JSON in every format; `null` prints nothing.
    Json(Value),
    /// Has a form for each format.
    Either { json: Value, text: String },
}

impl Output {
    /// Text that is the same in every format.
    pub(crate) fn text(text: String) -> Self {
        Self::Raw(text.into_bytes())
    }

    /// An array of objects, shown as a table.
    pub(crate) fn table(json: Value, columns: &[Column]) -> Self {
        Self::Either { text: table(items(&json), columns), json }
    }

    /// Returns the bytes to print.
    pub(crate) fn render(self, format: Format) -> Vec<u8> {
        match (self, format) {
            (Self::Raw(bytes), _) => bytes,
            (Self::Json(Value::Null), _) => Vec::new(),
            (Self::Either { text, .. }, Format::Table) => text.into_bytes(),
            (Self::Json(json) | Self::Either { json, .. }, _) => format!("{json:#}\n").into_bytes(),
        }
    }
}

/// Shows a list as lines and a flat object as a two-column table. Nested documents stay JSON.
impl From<Value> for Output {
    fn from(json: Value) -> Self {
        let text = match &json {
            Value::Array(names) if is_flat(&json) => names.iter().map(|name| cell(name) + "\n").collect(),
            Value::Object(fields) if fields.values().all(is_flat) => {
                let rows: Vec<Value> = fields.iter().map(|(name, value)| json!([name, cell(value)])).collect();
                table(&rows, &[("NAME", "/0"), ("VALUE", "/1")])
            }
            _ => return Self::Json(json),
        };
        Self::Either { json, text }
    }
}

fn is_flat(value: &Value) -> bool {
    !value.is_object() && items(value).iter().all(is_flat)
}

/// Returns the elements of an array, and none for any other value.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Formats rows as a borderless table with numbers aligned to the right.
pub(crate) fn table(rows: &[Value], columns: &[Column]) -> String {
    let mut table = Table::new();
    table.load_preset(presets::NOTHING).set_header(columns.iter().map(|(heading, _)| heading));
    for row in rows {
        table.add_row(columns.iter().map(|(_, pointer)| cell(row.pointer(pointer).unwrap_or(&Value::Null))));
    }
    for (column, (_, pointer)) in table.column_iter_mut().zip(columns) {
        column.set_padding((0, 2));
        if rows.iter().any(|row| row.pointer(pointer).is_some_and(Value::is_number)) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    table.trim_fmt() + "\n"
}

/// Formats a value for one line of a terminal.
pub(crate) fn cell(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::Number(number) if number.is_f64() => format!("{:.2}", number.as_f64().unwrap_or_default()),
        Value::String(text) => printable(text),
        Value::Array(values) => values.iter().map(cell).collect::<Vec<_>>().join(", "),
        other => printable(&other.to_string()),
    }
}

/// Escapes control characters, so that names and payloads cannot send commands to the terminal.
pub(crate) fn printable(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if character.is_control() {
            escaped.extend(character.escape_default());
        } else {
            escaped.push(character);
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    fn as_table(output: Output) -> String {
        String::from_utf8(output.render(Format::Table)).unwrap()
    }

    #[test]
    fn table_aligns_numbers_and_marks_missing_values() {
        let rows = json!([{"name": "first", "rate": 1234.5}, {"rate": 2.0}]);
        let output = Output::table(rows, &[("NAME", "/name"), ("RATE", "/rate")]);
        assert_eq!(as_table(output), "NAME      RATE\nfirst  1234.50\n-         2.00\n");
    }

    #[test]
    fn control_characters_do_not_reach_the_terminal() {
        assert_eq!(as_table(json!(["a\u{1b}[2J\nb"]).into()), "a\\u{1b}[2J\\nb\n");
    }
}
