//! The state shared by the tasks of the bus thread, and the one place where the engine's output becomes I/O.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use foldhash::HashMap;
use parking_lot::Mutex;
use plerion_clock::SharedClock;
use plerion_evento_wire::Budget;
use plerion_managed_log::records::RecordLog;
use tokio::sync::{Notify, mpsc};

use super::link::Link;
use crate::config::Config;
use crate::engine::Engine;
use crate::local::Responder;
use crate::message::{Envelope, Millis, SessionId, millis};
use crate::partition::{LogTask, PARTITIONS};
use crate::router::{Action, LocalRun, Router};
use crate::status::Metrics;

const READ_BUFFER_BYTES: usize = 128 << 10;

/// An input for the engine from another thread.
pub(crate) type Command = Box<dyn FnOnce(&mut Engine) + Send>;

/// The state of the bus as other threads see it.
#[derive(Clone, Copy, Default)]
pub(crate) struct Snapshot {
    pub(crate) is_listening: bool,
    pub(crate) metrics: Metrics,
}

/// An open log and the inbox of its writer.
pub(super) struct LogHandle {
    pub(super) log: RecordLog,
    pub(super) tasks: mpsc::UnboundedSender<LogTask>,
}

pub(super) struct Shared {
    pub(super) config: Config,
    pub(super) links: RefCell<HashMap<SessionId, Rc<Link>>>,
    pub(super) logs: RefCell<[Option<LogHandle>; PARTITIONS]>,
    /// Serves all connections, so that an idle one holds no buffer.
    pub(super) read_buffer: RefCell<Vec<u8>>,
    pub(super) reassembly: Budget,
    pub(super) snapshot: Arc<Mutex<Snapshot>>,
    engine: RefCell<Engine>,
    changed: Notify,
    commands: RefCell<mpsc::UnboundedReceiver<Command>>,
    local_outcomes: mpsc::UnboundedSender<Envelope>,
    clock: SharedClock,
    /// The wall and monotonic time at the start.
    origin: (Millis, Duration),
}

impl Shared {
    pub(super) fn new(
        config: Config,
        clock: SharedClock,
        snapshot: Arc<Mutex<Snapshot>>,
        commands: mpsc::UnboundedReceiver<Command>,
        local_outcomes: mpsc::UnboundedSender<Envelope>,
    ) -> Self {
        let origin = (clock.wall_ms(), clock.monotonic());
        let shared = Self {
            links: RefCell::default(),
            logs: RefCell::default(),
            read_buffer: RefCell::new(vec![0; READ_BUFFER_BYTES]),
            reassembly: Budget::new(config.max_reassembly_bytes),
            snapshot,
            engine: RefCell::new(Engine::new(config.clone(), origin.0)),
            changed: Notify::new(),
            commands: RefCell::new(commands),
            local_outcomes,
            clock,
            origin,
            config,
        };
        shared.publish();
        shared
    }

    /// Returns wall time that never jumps: records need the former, deadlines the latter.
    pub(super) fn now(&self) -> Millis {
        self.origin.0 + millis(self.clock.monotonic().saturating_sub(self.origin.1))
    }

    /// Applies an input to the engine and carries out what follows.
    pub(super) fn update<T>(&self, input: impl FnOnce(&mut Engine) -> T) -> T {
        let result = self.step(self.now(), input);
        self.publish();
        result
    }

    /// Like [`update`](Self::update), for a run of inputs that ends with [`publish`](Self::publish).
    pub(super) fn step<T>(&self, now: Millis, input: impl FnOnce(&mut Engine) -> T) -> T {
        let engine = &mut *self.engine.borrow_mut();
        engine.router.now = now;
        let result = input(engine);
        engine.settle();
        self.apply_actions(&mut engine.router);
        for LocalRun { handler, request, id } in engine.router.output.local_runs.drain(..) {
            let responder = Responder::new(&request, id, self.clock.clone(), self.local_outcomes.clone());
            tokio::task::spawn_local(async move { handler.handle(request, responder).await });
        }
        for (partition, task) in engine.log_tasks() {
            // A writer is gone only if it was fenced, and its partition knows that.
            if let Some(handle) = &self.logs.borrow()[partition] {
                let _ = handle.tasks.send(task);
            }
        }
        result
    }

    pub(super) async fn next_command(&self) -> Option<Command> {
        std::future::poll_fn(|context| self.commands.borrow_mut().poll_recv(context)).await
    }

    /// Applies the commands sent so far. Bytes that a peer sent after a command must not overtake it: a new subscriber
    /// would miss their events.
    pub(super) fn apply_pending_commands(&self) {
        let mut commands = self.commands.borrow_mut();
        for _ in 0..commands.len() {
            if let Ok(command) = commands.try_recv() {
                self.update(command);
            }
        }
    }

    fn apply_actions(&self, router: &mut Router) {
        let links = self.links.borrow();
        for (session, action) in router.output.actions.drain(..) {
            let Some(link) = links.get(&session) else { continue };
            link.apply(action, router.now);
            if link.unwritten_bytes() > self.config.max_outbound_bytes && !link.is_closing() {
                log_event!(warn, "slow_peer_close", channel = session.0, pendingBytes = link.unwritten_bytes());
                router.counters.slow_sessions += 1;
                link.apply(Action::Abort, router.now);
            }
        }
    }

    pub(super) fn publish(&self) {
        let metrics = Metrics { reassembly_bytes: self.reassembly.used(), ..self.engine.borrow().metrics() };
        self.snapshot.lock().metrics = metrics;
        self.changed.notify_one();
    }

    /// Waits for a condition and returns whether it held in time. Only one task may wait at a time.
    pub(super) async fn wait_until(&self, timeout: Duration, condition: impl Fn(&Engine) -> bool) -> bool {
        let waiting = async {
            while !condition(&self.engine.borrow()) {
                self.changed.notified().await;
            }
        };
        tokio::time::timeout(timeout, waiting).await.is_ok()
    }

    pub(super) fn log(&self, partition: usize) -> Option<RecordLog> {
        self.logs.borrow()[partition].as_ref().map(|handle| handle.log.clone())
    }
}
