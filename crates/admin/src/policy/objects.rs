//! Validation of policies that are stored as plain JSON objects.
//!
//! Admin clients parse them into typed classes, and fail on a whole namespace if one known field has the wrong type.

use plerion_resources::limits::{MAX_ENTITY_NAME_BYTES, check_name_length};
use serde_json::{Map, Value};

use super::Shape;
use crate::refusal::Refusal;

pub(crate) const DELAYED_DELIVERY: Shape = Shape::Object(|value| {
    check_fields(value, |name| match name {
        "active" => Some(Shape::Flag),
        "tickTime" => Some(Shape::Size),
        "maxDeliveryDelayInMillis" => Some(Shape::Integer),
        _ => None,
    })
});

pub(crate) const ENTRY_FILTERS: Shape =
    Shape::Object(|value| check_fields(value, |name| (name == "entryFilterNames").then_some(Shape::Text)));

/// Every offload driver repeats the same fields under its own prefix.
pub(crate) const OFFLOAD: Shape = Shape::Object(|value| {
    const INTEGERS: &[&str] = &["InBytes", "InMillis", "InSeconds", "Threads", "Rounds"];
    const TEXTS: &[&str] = &["OffloadDriver", "Bucket", "Region", "Endpoint", "Directory", "Path", "URI", "Priority"];
    check_fields(value, |name| {
        let has_suffix = |suffixes: &[&str]| suffixes.iter().any(|suffix| name.ends_with(suffix));
        if has_suffix(INTEGERS) { Some(Shape::Integer) } else { has_suffix(TEXTS).then_some(Shape::Text) }
    })
});

/// This shares a record with the namespace's bundles, so it must leave them room to split.
pub(crate) const BOOKIE_AFFINITY: Shape = Shape::Object(|mut value| {
    if let Some(fields) = value.as_object_mut() {
        fields.retain(|name, _| {
            matches!(name.as_str(), "bookkeeperAffinityGroupPrimary" | "bookkeeperAffinityGroupSecondary")
        });
        for group in fields.values().filter_map(Value::as_str) {
            check_name_length("Bookie affinity group", group, MAX_ENTITY_NAME_BYTES)?;
        }
    }
    check_fields(value, |_| Some(Shape::Text))
});

/// Checks each field for which `shape_of` returns a shape, keeps the others, and drops nulls.
fn check_fields(value: Value, shape_of: impl Fn(&str) -> Option<Shape>) -> Result<Value, Refusal> {
    let Value::Object(fields) = value else { return Err(Refusal::malformed("The value must be a JSON object")) };
    let mut checked = Map::new();
    for (name, field) in fields.into_iter().filter(|(_, field)| !field.is_null()) {
        let field = match shape_of(&name) {
            Some(shape) => shape.check(&name, field)?,
            None => field,
        };
        checked.insert(name, field);
    }
    Ok(Value::Object(checked))
}
