//! Settings that change while the broker runs.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::RwLock;

use crate::source::Assignment;
use crate::{Key, Origin, Problem, Problems, Settings, key, nearest, pulsar};

/// The settings the broker was started with, and the changes made since to those that are dynamic. Changes are kept
/// in memory only; whoever wants them to last stores [`overrides`](Self::overrides) and applies them again.
#[derive(Debug)]
pub struct LiveSettings {
    started_with: Settings,
    state: RwLock<State>,
}

type Overrides = BTreeMap<&'static str, String>;

#[derive(Debug)]
struct State {
    overrides: Overrides,
    current: Arc<Settings>,
}

impl LiveSettings {
    /// Settings that nobody has changed yet.
    pub fn new(settings: Settings) -> Self {
        let current = Arc::new(settings.clone());
        Self { started_with: settings, state: RwLock::new(State { overrides: BTreeMap::new(), current }) }
    }

    /// The settings that hold now. Take them once for a decision: later changes make a new value.
    pub fn current(&self) -> Arc<Settings> {
        self.state.read().current.clone()
    }

    /// Changes a dynamic setting and returns the settings that hold from now on.
    ///
    /// A setting that is on or off takes any text, as it does in Pulsar: all but `true` is off.
    ///
    /// # Errors
    /// The key is unknown or not dynamic, or the value is not one it can take; nothing has changed then.
    pub fn set(&self, name: &str, value: &str) -> Result<Arc<Settings>, Problems> {
        let key = dynamic(name)?;
        let mut state = self.state.write();
        let current = Arc::new(state.current.changed(key, effective(key, value), Origin::Runtime)?);
        state.overrides.insert(key.name, value.trim().to_owned());
        state.current = current.clone();
        Ok(current)
    }

    /// Takes a change back, if there is one, and returns the settings that hold from now on.
    ///
    /// # Errors
    /// The key is unknown or not dynamic, or the remaining changes contradict its original value.
    pub fn reset(&self, name: &str) -> Result<Arc<Settings>, Problems> {
        let key = dynamic(name)?;
        let mut state = self.state.write();
        let mut overrides = state.overrides.clone();
        if overrides.remove(key.name).is_some() {
            *state = State { current: Arc::new(self.resolve(&overrides)?), overrides };
        }
        Ok(state.current.clone())
    }

    /// The changes that hold, by key.
    pub fn overrides(&self) -> BTreeMap<&'static str, String> {
        self.state.read().overrides.clone()
    }

    /// Returns the settings that would result from the `stored` overrides with `name` set to `value`, or removed.
    ///
    /// # Errors
    /// As for [`set`](Self::set) and [`reset`](Self::reset), except that even an unknown key can be removed if it is stored.
    pub fn preview(
        &self,
        stored: &BTreeMap<String, String>,
        name: &str,
        value: Option<&str>,
    ) -> Result<Settings, Problems> {
        let mut overrides = self.usable(stored).overrides;
        match value {
            Some(value) => overrides.insert(dynamic(name)?.name, value.to_owned()),
            None if stored.contains_key(name) => overrides.remove(name),
            None => overrides.remove(dynamic(name)?.name),
        };
        self.resolve(&overrides)
    }

    /// Replaces all overrides in one step, and returns the names of those it skipped as unknown or invalid.
    ///
    /// Returns `None` and changes nothing if there was another update since [`current`](Self::current) returned `seen`.
    pub fn replace_overrides<'a>(
        &self,
        seen: &Arc<Settings>,
        stored: &'a BTreeMap<String, String>,
    ) -> Option<Vec<&'a str>> {
        let next = self.usable(stored);
        let skipped = stored.keys().map(String::as_str).filter(|name| !next.overrides.contains_key(*name)).collect();
        let mut state = self.state.write();
        Arc::ptr_eq(&state.current, seen).then(|| {
            *state = next;
            skipped
        })
    }

    /// Applies as many of the `stored` overrides as are valid together.
    fn usable(&self, stored: &BTreeMap<String, String>) -> State {
        let known = |(name, value): (&String, &String)| Some((dynamic(name).ok()?.name, value.trim().to_owned()));
        let overrides: Overrides = stored.iter().filter_map(known).collect();
        if let Ok(settings) = self.resolve(&overrides) {
            return State { overrides, current: Arc::new(settings) };
        }
        // One override may be valid only once another is in place, so repeat until none is added.
        let (trial, mut pending) = (Self::new(self.started_with.clone()), overrides);
        while pending.extract_if(.., |name, value| trial.set(name, value).is_ok()).count() > 0 {}
        trial.state.into_inner()
    }

    /// Validates `overrides` as a whole on top of the initial settings, so that their order does not matter.
    fn resolve(&self, overrides: &Overrides) -> Result<Settings, Problems> {
        Settings::with(key::keys().filter_map(|key| {
            let (value, origin) = match overrides.get(key.name) {
                Some(value) => (effective(key, value), Origin::Runtime),
                None => (self.started_with.value(key.name)?, self.started_with.origin(key.name)?.clone()),
            };
            Some((key, Assignment { key: key.name.to_owned(), value: value.to_owned(), origin }))
        }))
    }
}

/// The text that is read where `value` is given.
fn effective<'a>(key: &Key, value: &'a str) -> &'a str {
    if key.is_switch() && !value.trim().eq_ignore_ascii_case("true") { "false" } else { value }
}

fn dynamic(name: &str) -> Result<&'static Key, Problem> {
    match key::find(name) {
        Some(key) if key.dynamic => Ok(key),
        Some(_) => Err(Problem::NotDynamic(name.to_owned())),
        None if pulsar::knows(name) => Err(Problem::NotDynamic(name.to_owned())),
        None => {
            let nearest = nearest::to(name, key::keys().filter(|key| key.dynamic).map(|key| key.name));
            Err(Problem::Unknown { key: name.to_owned(), origin: Origin::Runtime, nearest })
        }
    }
}
