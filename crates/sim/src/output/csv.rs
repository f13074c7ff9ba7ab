//! Results as comma-separated values.

use serde_json::Value;

use crate::measure::Outcome;

/// One line for each result, under the names that the JSON form has.
pub(super) fn render(outcomes: &[Outcome]) -> String {
    let rows: Vec<Vec<(String, String)>> = outcomes.iter().map(cells).collect();
    let Some(widest) = rows.iter().max_by_key(|row| row.len()) else { return String::new() };
    let header: Vec<&String> = widest.iter().map(|(name, _)| name).collect();
    let mut writer = csv::WriterBuilder::new().flexible(true).from_writer(Vec::new());
    for record in std::iter::once(header).chain(rows.iter().map(|row| row.iter().map(|(_, value)| value).collect())) {
        writer.write_record(record).expect("writing to memory cannot fail");
    }
    String::from_utf8_lossy(&writer.into_inner().expect("writing to memory cannot fail")).into_owned()
}

fn cells(outcome: &Outcome) -> Vec<(String, String)> {
    let Ok(Value::Object(fields)) = serde_json::to_value(outcome) else { return Vec::new() };
    fields
        .into_iter()
        .flat_map(|(name, value)| match value {
            Value::Object(inner) => inner.into_iter().collect::<Vec<_>>(),
            other => vec![(name, other)],
        })
        .map(|(name, value)| (name, cell(&value)))
        .collect()
}

fn cell(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        // A spreadsheet would evaluate the text as a formula.
        Value::String(text) if text.starts_with(['=', '+', '-', '@', '\t', '\r']) => format!("'{text}"),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}
