//! Every fault at every step of a request, with real processes. Run with `--nocapture` to see the matrix.

mod cluster;
mod failpoint;
mod services;
mod system;

use comfy_table::{Table, presets};
use plerion_bus_client::Uuid;

use self::failpoint::Step;
use self::system::Party::{Caller, Handler, HandlerBroker, Server};
use self::system::{Fault, System};
use super::support::eventually;

/// Concurrent requests per cell, of which one is marked: 10 080 in all.
const CELL_REQUESTS: usize = 84;
const MARKED: usize = CELL_REQUESTS / 2;

struct Cell {
    step: Step,
    fault: Fault,
    ids: Vec<Uuid>,
    first_indeterminate: usize,
}

fn faults() -> impl Iterator<Item = Fault> {
    let of_party = |party| [Fault::Kill(party), Fault::Stop(party), Fault::Cut(party)];
    [Caller, Handler, Server].into_iter().flat_map(of_party).chain([
        Fault::StalledLinks,
        Fault::HalfOpenLinks,
        Fault::None,
    ])
}

fn unmarked_id() -> Uuid {
    Uuid::from_u128(Uuid::new_v4().as_u128() >> 1)
}

/// Waits until a new request succeeds, which shows that the previous fault is over.
async fn recover(system: &mut System) {
    eventually("recovery", async || system.call(&[unmarked_id()]).await.is_empty()).await;
}

async fn run_cell(system: &mut System, step: Step, fault: Fault) -> Cell {
    let mut ids: Vec<_> = std::iter::repeat_with(unmarked_id).take(CELL_REQUESTS).collect();
    ids[MARKED] = step.mark(ids[MARKED]);
    let indeterminate = system.call_with_fault(&ids, step, fault).await;
    recover(system).await;
    match fault {
        Fault::Kill(Handler | HandlerBroker | Server) => drop(system.call(&indeterminate).await),
        Fault::Cut(Handler | Server) | Fault::LongStop(_) | Fault::HalfOpenLinks => {
            let awaited = format!("the surviving handler to resolve {fault:?} at {step:?}");
            eventually(&awaited, async || system.call(&indeterminate).await.is_empty()).await;
        }
        _ => assert!(indeterminate.is_empty(), "{fault:?} at {step:?} left {indeterminate:?} indeterminate"),
    }
    Cell { step, fault, ids, first_indeterminate: indeterminate.len() }
}

impl Cell {
    /// Returns whether the marked request must have an effect and a response, where no race decides that.
    fn expected(&self) -> Option<(bool, bool)> {
        match (self.fault, self.step) {
            (Fault::Kill(Handler), Step::Read | Step::ClaimQueued | Step::ClaimDurable)
            | (Fault::Kill(Server), Step::ClaimQueued) => None,
            (Fault::Kill(Handler | Server), Step::ClaimDurable | Step::HandedOver) => Some((false, false)),
            (Fault::Kill(Handler), Step::Effect) => Some((true, false)),
            _ => Some((true, true)),
        }
    }
}

fn matrix(cells: &[Cell], system: &System) -> Table {
    let percent = |count: usize| (100 * count).div_ceil(CELL_REQUESTS);
    let shares = |cell: &Cell| {
        let unresolved = cell.ids.iter().filter(|id| !system.responses.contains_key(id)).count();
        format!("{}/{}", percent(cell.first_indeterminate), percent(unresolved))
    };
    let mut table = Table::new();
    table.load_preset(presets::NOTHING);
    table.set_header([String::new()].into_iter().chain(Step::ALL.map(|step| format!("{step:?}"))));
    for row in cells.chunks(Step::ALL.len()) {
        table.add_row([format!("{:?}", row[0].fault)].into_iter().chain(row.iter().map(shares)));
    }
    table
}

#[tokio::test]
#[cfg_attr(not(debug_assertions), ignore = "release builds have no failpoints")]
async fn every_success_has_exactly_one_effect_whatever_fails_and_when() {
    let (mut system, mut cells) = (System::start().await, Vec::new());
    recover(&mut system).await;
    for fault in faults() {
        for step in Step::ALL {
            cells.push(run_cell(&mut system, step, fault).await);
        }
    }

    // With every process replaced, only the server's disk can keep the retries from running again.
    for party in [Handler, Server, Caller] {
        system.kill(party).await;
    }
    recover(&mut system).await;
    for cell in &cells {
        system.call(&cell.ids).await;
    }
    println!("Indeterminate requests in percent, at first/after retries:\n{}", matrix(&cells, &system));

    let effects = system.verified_effects();
    for cell @ Cell { step, fault, ids, .. } in &cells {
        let actual = (effects.contains_key(&ids[MARKED]), system.responses.contains_key(&ids[MARKED]));
        assert_eq!(actual, cell.expected().unwrap_or(actual), "(effect, response) of {fault:?} at {step:?}");
    }
    system.server.await_metric("evento_server_forwarding_table_size", 0).await;
}

#[tokio::test]
#[cfg_attr(not(debug_assertions), ignore = "release builds have no failpoints")]
async fn process_that_resumes_after_the_heartbeat_timeout_loses_and_repeats_nothing() {
    let (mut system, mut cells) = (System::start_with_short_heartbeats().await, Vec::new());
    recover(&mut system).await;
    for party in [Caller, Handler, Server] {
        for step in [Step::ClaimDurable, Step::HandedOver, Step::Effect, Step::Written] {
            cells.push(run_cell(&mut system, step, Fault::LongStop(party)).await);
        }
    }
    system.verified_effects();
    assert!(cells.iter().flat_map(|cell| &cell.ids).all(|id| system.responses.contains_key(id)));
}
