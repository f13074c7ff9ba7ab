//! The types of JSON values, and the conversions that Pulsar applies to them on input.

use std::fmt::{self, Display};

use serde_json::{Number, Value};

use crate::refusal::Refusal;

/// A field of an object, or a query parameter.
pub(crate) type Field = (&'static str, Shape);

/// The type of a JSON value.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Shape {
    Any,
    Bool,
    Int32,
    Int64,
    /// A ledger or entry ID. Some clients write the end of a topic as the largest unsigned value.
    Id,
    Number,
    Text,
    Enum(&'static [&'static str]),
    List(&'static Self),
    Map(&'static Self),
    /// A named type with these optional fields. Other fields pass unchecked.
    Object(&'static str, &'static [Field]),
    /// A scalar, or an object of which that is the short form.
    ScalarOr(&'static Self, &'static Self),
}

/// The location of a value. It is formatted only for an error, because a long key may have many values below it.
#[derive(Clone, Copy)]
enum Path<'a> {
    Root(&'a str),
    Field(&'a Self, &'a str),
    Item(&'a Self, usize),
}

impl Display for Path<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Root(name) | Self::Field(Self::Root(""), name) => f.write_str(name),
            Self::Field(parent, name) => write!(f, "{parent}.{name}"),
            Self::Item(parent, index) => write!(f, "{parent}[{index}]"),
        }
    }
}

impl Shape {
    /// Converts `value` to this type where that loses nothing: `"60"` and `60.0` become `60`. `null` means unset, and
    /// fields that are `null` are removed. `path` names the value in errors, and is empty for a whole request body.
    pub(crate) fn coerce(&self, path: &str, value: &mut Value) -> Result<(), Refusal> {
        self.coerce_at(Path::Root(path), value)
    }

    fn coerce_at(&self, path: Path<'_>, value: &mut Value) -> Result<(), Refusal> {
        match (self, value) {
            (Self::Any, _) | (_, Value::Null) => Ok(()),
            (Self::ScalarOr(_, shape), value @ Value::Object(_)) | (Self::ScalarOr(shape, _), value) => {
                shape.coerce_at(path, value)
            }
            (Self::List(shape), Value::Array(items)) => items.iter_mut().enumerate().try_for_each(|(index, item)| {
                let path = Path::Item(&path, index);
                if item.is_null() { Err(shape.mismatch(path)) } else { shape.coerce_at(path, item) }
            }),
            (Self::Map(shape), Value::Object(entries)) => {
                entries.iter_mut().try_for_each(|(key, entry)| shape.coerce_at(Path::Field(&path, key), entry))
            }
            (Self::Object(_, fields), Value::Object(given)) => {
                given.retain(|_, field| !field.is_null());
                fields.iter().try_for_each(|(name, shape)| {
                    given.get_mut(*name).map_or(Ok(()), |field| shape.coerce_at(Path::Field(&path, name), field))
                })
            }
            (_, value) => {
                *value = self.scalar(value).ok_or_else(|| self.mismatch(path))?;
                Ok(())
            }
        }
    }

    fn scalar(&self, value: &Value) -> Option<Value> {
        match (self, value) {
            (Self::Bool, Value::Bool(_)) | (Self::Number, Value::Number(_)) | (Self::Text, Value::String(_)) => {
                Some(value.clone())
            }
            (Self::Bool, Value::String(text)) => text.trim().to_ascii_lowercase().parse().ok().map(Value::Bool),
            (Self::Int32, _) => i32::try_from(integer(value)?).ok().map(Value::from),
            (Self::Int64, _) => integer(value).map(Value::from),
            (Self::Id, _) => integer(value).or_else(|| value.is_u64().then_some(i64::MAX)).map(Value::from),
            (Self::Number, Value::String(text)) => Number::from_f64(text.trim().parse().ok()?).map(Value::Number),
            (Self::Text, Value::Bool(_) | Value::Number(_)) => Some(value.to_string().into()),
            (Self::Enum(names), Value::String(text)) => names.contains(&text.as_str()).then(|| value.clone()),
            _ => None,
        }
    }

    /// The reason omits the value, which may be large or secret.
    fn mismatch(&self, path: Path<'_>) -> Refusal {
        let expected = match self {
            Self::Any | Self::ScalarOr(..) => "a value",
            Self::Bool => "true or false",
            Self::Int32 => "a 32-bit integer",
            Self::Int64 | Self::Id => "a 64-bit integer",
            Self::Number => "a number",
            Self::Text => "a string",
            Self::Enum(names) => &format!("one of {}", names.join(", ")),
            Self::List(_) => "an array",
            Self::Map(_) | Self::Object(..) => "an object",
        };
        let subject = if matches!(path, Path::Root("")) { Path::Root("The request body") } else { path };
        Refusal::malformed(format!("{subject} must be {expected}"))
    }
}

fn integer(value: &Value) -> Option<i64> {
    match value {
        Value::Number(number) => {
            let is_whole = |float: &f64| float.fract() == 0.0 && float.abs() < i64::MAX as f64;
            number.as_i64().or_else(|| number.as_f64().filter(is_whole).map(|float| float as i64))
        }
        Value::String(text) => text.trim().parse().ok(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Shape::*;
    use super::*;

    const RULE: Shape = Object("Rule", &[("on", Bool), ("limits", Map(&List(&Int32)))]);

    #[test]
    fn lossless_conversions_are_applied() {
        for (shape, mut value, expected) in [
            (List(&Int64), json!(["60", 60.0, " -1 "]), json!([60, 60, -1])),
            (Id, json!(u64::MAX), json!(i64::MAX)),
            (Map(&Text), json!({"a": 1, "b": true}), json!({"a": "1", "b": "true"})),
            (RULE, json!({"on": "TRUE", "limits": null, "other": [1]}), json!({"on": true, "other": [1]})),
            (List(&ScalarOr(&Bool, &RULE)), json!(["false", {"on": "true"}]), json!([false, {"on": true}])),
        ] {
            shape.coerce("", &mut value).unwrap();
            assert_eq!(value, expected);
        }
    }

    #[test]
    fn mismatch_names_the_field() {
        for (shape, mut value, reason) in [
            (RULE, json!([]), "The request body must be an object"),
            (RULE, json!({"on": 1}), "on must be true or false"),
            (RULE, json!({"limits": {"a": [1, 1.5]}}), "limits.a[1] must be a 32-bit integer"),
            (List(&Int32), json!([1_u64 << 31]), "[0] must be a 32-bit integer"),
            (List(&Enum(&["a", "b"])), json!([null]), "[0] must be one of a, b"),
            (Shape::Number, json!("NaN"), "The request body must be a number"),
        ] {
            assert_eq!(shape.coerce("", &mut value), Err(Refusal::malformed(reason)));
        }
    }
}
