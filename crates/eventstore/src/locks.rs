//! In-process locks by key, granted in arrival order.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use foldhash::HashMap;
use tokio::sync::{Mutex, OwnedMutexGuard};
use uuid::Uuid;

use crate::Command;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Key {
    /// A lock that a command asked for.
    Resource(String),
    Aggregate(String),
    Request(Uuid),
}

/// Holds an entry only for keys that are held or awaited.
#[derive(Default)]
pub(crate) struct Locks(RefCell<HashMap<Key, Entry>>);

#[derive(Default)]
struct Entry {
    mutex: Arc<Mutex<()>>,
    users: usize,
}

/// Releases the lock when dropped.
pub(crate) struct Guard {
    _held: OwnedMutexGuard<()>,
    _user: User,
}

/// A holder or waiter. It is separate from [`Guard`] so that a cancelled wait is cleaned up too.
struct User {
    locks: Rc<Locks>,
    key: Key,
}

impl Locks {
    pub(crate) async fn acquire(self: &Rc<Self>, command: &Command) -> Vec<Guard> {
        let mut guards = Vec::with_capacity(2);
        guards.extend(self.acquire_requested(command).await);
        guards.push(self.acquire_implicit(command).await);
        guards
    }

    /// Takes the lock that the command asked for, if any. It comes before the implicit one.
    pub(crate) async fn acquire_requested(self: &Rc<Self>, command: &Command) -> Option<Guard> {
        Some(self.lock(requested_key(command)?).await)
    }

    /// Takes the lock that serializes the commands of an aggregate whichever lock they requested. Without an aggregate,
    /// it serializes the attempts of the request.
    pub(crate) async fn acquire_implicit(self: &Rc<Self>, command: &Command) -> Guard {
        self.lock(implicit_key(command)).await
    }

    pub(crate) fn try_acquire(self: &Rc<Self>, command: &Command) -> Option<Vec<Guard>> {
        let locks = requested_key(command).into_iter().chain([implicit_key(command)]).map(|key| self.join(key));
        locks.map(|(mutex, user)| Some(Guard { _held: mutex.try_lock_owned().ok()?, _user: user })).collect()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.borrow().len()
    }

    async fn lock(self: &Rc<Self>, key: Key) -> Guard {
        let (mutex, user) = self.join(key);
        Guard { _held: mutex.lock_owned().await, _user: user }
    }

    fn join(self: &Rc<Self>, key: Key) -> (Arc<Mutex<()>>, User) {
        let mut entries = self.0.borrow_mut();
        let entry = entries.entry(key.clone()).or_default();
        entry.users += 1;
        (Arc::clone(&entry.mutex), User { locks: Rc::clone(self), key })
    }
}

fn requested_key(command: &Command) -> Option<Key> {
    command.lock.clone().map(Key::Resource)
}

fn implicit_key(command: &Command) -> Key {
    command.stream().map_or(Key::Request(command.request_id), |id| Key::Aggregate(id.to_owned()))
}

impl Drop for User {
    fn drop(&mut self) {
        let mut entries = self.locks.0.borrow_mut();
        let Some(entry) = entries.get_mut(&self.key) else { return };
        entry.users -= 1;
        if entry.users == 0 {
            entries.remove(&self.key);
        }
    }
}
