//! The lists that a run is in. Those for clients have the newest run first.

use super::{
    id::RunType,
    state::{State, Status},
};
use crate::tasks::rows::{DUE, PARENT, READY, RUNNING};
use quorate_entity::{Row, newest_first};

/// By [`RunType::letter`].
pub const ALL: &str = "all";
/// By [`of_kind`].
pub const KIND: &str = "kind";
/// By [`with_status`] of the letter.
pub const STATUS: &str = "status";
/// By [`with_status`] of [`of_kind`]. Shards count its rows.
pub const KIND_STATUS: &str = "#kind_status";
/// Workflows, by the version of their code.
pub const CODE_VERSION: &str = "code_version";

/// A leased workflow has this many rows.
const USUAL_ROWS: usize = 7;

pub(super) fn of(state: &State) -> Vec<Row> {
    let mut rows = Vec::with_capacity(USUAL_ROWS);
    rows.extend(state.due_at_ms().map(|at_ms| Row::new(DUE, "", at_ms)));
    let Some(of) = state.run_type().filter(|_| state.exists()) else { return rows };
    let (kind, status, newest) = (of_kind(of, &state.kind), state.status(), newest_first(state.created_at_ms));
    rows.extend([
        Row::new(ALL, of.letter(), newest),
        Row::new(STATUS, with_status(of.letter(), status), newest),
        Row::new(KIND_STATUS, with_status(&kind, status), newest),
        Row::new(KIND, kind, newest),
    ]);
    let code_version = state.code_version.filter(|_| of == RunType::Workflow);
    rows.extend(code_version.map(|version| Row::new(CODE_VERSION, version.to_string(), newest)));
    let parent = state.workflow.as_ref().and_then(|workflow| workflow.parent.as_ref());
    rows.extend(parent.map(|parent| Row::new(PARENT, parent.id.to_string(), 0)));
    rows.extend(state.ready_place().map(|place| Row::new(READY, state.kind.to_string(), place)));
    rows.extend(state.running().map(|_| Row::new(RUNNING, state.kind.to_string(), 0)));
    rows
}

pub fn of_kind(of: RunType, kind: &str) -> String {
    [of.letter(), ":", kind].concat()
}

pub fn with_status(value: &str, status: Status) -> String {
    [value, " ", status.name()].concat()
}

/// The parts of a value of [`KIND_STATUS`].
pub fn parse_kind_status(value: &str) -> Option<(RunType, &str, Status)> {
    let (letter, rest) = value.split_once(':')?;
    let (kind, status) = rest.split_once(' ')?;
    Some((RunType::of_letter(letter)?, kind, Status::ALL.into_iter().find(|known| known.name() == status)?))
}
