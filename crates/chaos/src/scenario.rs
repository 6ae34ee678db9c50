//! A plan together with its combined faults, its overloads, its reshardings, its deploys and the user's commands.
//!
//! ```text
//! the plan's faults, at their times ─▶ the combined faults, one after the other
//! beside the plan's faults: the overloads, one after the other, and the kills of the worker
//! between the plan's faults: the deploys of the next build
//! meanwhile: the reshardings, one after the other
//! ```
//!
//! A combined fault takes as long as its phase and its recovery, so the load may last longer than the plan's duration.

use crate::{
    combined::{Combination, Phase, WantedCombination},
    commands::{self, Commands, KILL_WORKER},
    fault::Kind,
    growth::{self, Move},
    overload::{self, Overload, WantedOverload},
    plan::{self, AnyEvent, Plan, Wanted},
    rollout::Rollout,
    schedule::Event,
};
use rand::{SeedableRng as _, rngs::StdRng, seq::SliceRandom as _};
use serde::Deserialize;
use std::{
    path::{Path, PathBuf},
    time::Duration,
};

/// The usual time of a combined fault. It decides how many of them are drawn for a duration.
const COMBINATION_TAKES: Duration = Duration::from_secs(15);

/// All faults of a run.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Scenario {
    pub plan: Plan,
    /// They run in this order, after the plan's faults.
    pub combined: Vec<Combination>,
    /// They run in this order, beside all faults.
    pub moves: Vec<Move>,
    /// They run in this order, beside the plan's faults.
    pub overloads: Vec<Overload>,
    /// The user's load, worker and check.
    pub commands: Commands,
    /// The deploys of a second build, between the plan's faults.
    pub rollout: Option<Rollout>,
}

/// Like [`Wanted`], with combined faults, overloads, reshardings and commands.
#[derive(Debug, Clone, Default, PartialEq)]
#[non_exhaustive]
pub struct WantedScenario {
    timed: Wanted,
    /// The combined faults in the list of kinds. `timed.faults` has the rest of that list.
    phases: Vec<Phase>,
    /// An explicit list, instead of `phases`.
    combined: Vec<WantedCombination>,
    /// The number of shards at the start.
    shards: Option<u16>,
    moves: Vec<Move>,
    /// The list of kinds names `overload`.
    draws_overloads: bool,
    /// An explicit list, instead of `draws_overloads`.
    overloads: Vec<WantedOverload>,
    /// Its kills of the worker are an explicit list, instead of `kills`.
    commands: Commands,
    kills: Kills,
    next_binary: Option<PathBuf>,
}

/// The place of `kill-worker` in the list of kinds.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
enum Kills {
    /// The list is the default one, or `all`.
    #[default]
    IfWorker,
    Named,
    NotNamed,
}

/// A plan file: the keys of [`Wanted`], and some more. With a flattened `Wanted`, serde would accept unknown keys.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct File {
    nodes: Option<u16>,
    #[serde(with = "humantime_serde::option")]
    duration: Option<Duration>,
    clients: Option<usize>,
    seed: Option<u64>,
    faults: Option<Vec<AnyKind>>,
    #[serde(with = "humantime_serde::option")]
    recover_within: Option<Duration>,
    fault: Vec<AnyEvent>,
    combined: Vec<WantedCombination>,
    shards: Option<u16>,
    grow: Vec<Move>,
    overload: Vec<WantedOverload>,
    load: Option<String>,
    worker: Option<String>,
    check: Option<String>,
    next_binary: Option<PathBuf>,
}

/// A name in a list of faults.
#[derive(Deserialize)]
#[serde(try_from = "String")]
enum AnyKind {
    Timed(Kind),
    Combined(Phase),
    Overload,
    KillWorker,
}

impl Scenario {
    /// Describes the scenario for people, before the run starts.
    pub fn render(&self) -> String {
        let lines = self.combined.iter().map(|combination| format!("  {:>9}  {:11}  {combination}\n", "then", ""));
        let moves = self.moves.iter().map(|one| format!("  {:>7.1} s  {:11}  {one}\n", one.at.as_secs_f64(), ""));
        let overloads = self
            .overloads
            .iter()
            .map(|one| format!("  {:>7.1} s  for {:>5.1} s  {one}\n", one.at.as_secs_f64(), one.lasts.as_secs_f64()));
        let kills = self.commands.worker_kills.iter().map(|one| {
            format!("  {:>7.1} s  for {:>5.1} s  {KILL_WORKER}\n", one.at.as_secs_f64(), one.lasts.as_secs_f64())
        });
        let deploys = self.rollout.iter().flat_map(Rollout::deploys);
        let deploys = deploys.map(|one| format!("  {:>7.1} s  {:11}  {one}\n", one.at.as_secs_f64(), ""));
        let plan =
            if self.commands.load.is_some() { self.plan.render_with_load("your load") } else { self.plan.render() };
        plan + &overloads.chain(kills).chain(deploys).chain(lines).chain(moves).collect::<String>()
    }
}

impl WantedScenario {
    /// Reads a plan file.
    ///
    /// # Errors
    /// One line that names the file, the position and the fix.
    pub fn read(path: &Path) -> Result<Self, String> {
        plan::read_toml::<File>(path).map(Self::from)
    }

    /// Sets the kinds of faults, from `all` or from names with commas between them. `all` leaves out `overload`, and
    /// has `kill-worker` only if there is a worker.
    ///
    /// # Errors
    /// A name is unknown.
    pub fn with_faults(self, names: &str) -> Result<Self, String> {
        if names == "all" {
            let all = Kind::all().map(AnyKind::Timed).chain(Phase::all().map(AnyKind::Combined));
            return Ok(Self { kills: Kills::IfWorker, ..self.with_kinds(all.collect()) });
        }
        let names = names.split(',').map(str::trim).filter(|name| !name.is_empty());
        let kinds = names.map(|name| AnyKind::try_from(name.to_owned())).collect::<Result<_, _>>()?;
        Ok(self.with_kinds(kinds))
    }

    /// Sets the user's commands.
    #[must_use]
    pub fn with_commands(self, commands: Commands) -> Self {
        Self { commands: commands.or(self.commands), ..self }
    }

    /// Sets the program of a second build, which the run deploys.
    #[must_use]
    pub fn with_next_binary(self, next_binary: Option<PathBuf>) -> Self {
        Self { next_binary, ..self }
    }

    /// Fills missing options from `other`.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self {
            phases: if self.timed.faults.is_some() { self.phases } else { other.phases },
            combined: if self.combined.is_empty() { other.combined } else { self.combined },
            shards: self.shards.or(other.shards),
            moves: if self.moves.is_empty() { other.moves } else { self.moves },
            draws_overloads: if self.timed.faults.is_some() { self.draws_overloads } else { other.draws_overloads },
            overloads: if self.overloads.is_empty() { other.overloads } else { self.overloads },
            commands: self.commands.or(other.commands),
            kills: if self.timed.faults.is_some() { self.kills } else { other.kills },
            next_binary: self.next_binary.or(other.next_binary),
            timed: self.timed.or(other.timed),
        }
    }

    /// Completes the scenario. `seed` is used if the options name none.
    ///
    /// # Errors
    /// One line that names the invalid option and the fix.
    pub fn decide(self, seed: u64) -> Result<Scenario, String> {
        let Self {
            mut timed,
            phases,
            mut combined,
            shards,
            moves,
            draws_overloads,
            overloads,
            mut commands,
            kills,
            next_binary,
        } = self;
        if !combined.is_empty() && !phases.is_empty() {
            return Err("`faults` names combined faults, and `[[combined]]` is given; leave one of them out".into());
        }
        if draws_overloads && !overloads.is_empty() {
            return Err("`faults` names `overload`, and `[[overload]]` is given; leave one of them out".into());
        }
        let has_kill_tables = !commands.worker_kills.is_empty();
        if has_kill_tables && kills == Kills::Named {
            return Err(format!("`faults` and a `[[fault]]` both name `{KILL_WORKER}`; leave one of them out"));
        }
        let has_own_tables = !combined.is_empty() || !overloads.is_empty() || has_kill_tables;
        let has_default_faults = !has_own_tables && timed.fault.is_empty();
        let draws_kills = match kills {
            Kills::IfWorker => {
                commands.worker.is_some() && !has_kill_tables && (timed.faults.is_some() || has_default_faults)
            }
            Kills::Named => true,
            Kills::NotNamed => false,
        };
        if has_own_tables && timed.fault.is_empty() {
            // The default faults are for a run that names none.
            timed.faults.get_or_insert_default();
        }
        let shards = shards.unwrap_or(plan::SHARDS);
        let plan = timed.decide_with(seed, shards, growth::last_shards(shards, &moves)?)?;
        growth::check_times(&moves, plan.duration)?;
        let mut dice = StdRng::seed_from_u64(plan.seed);
        combined.extend(rounds(phases, &plan, &mut dice));
        let draw = |(number, wanted): (usize, &WantedCombination)| {
            let here = |error| format!("combined fault {number} ({}): {error}", wanted.kind.name());
            wanted.draw(plan.ground(), &mut dice).map_err(here)
        };
        let combined = (1..).zip(&combined).map(draw).collect::<Result<_, _>>()?;
        let overloads = if draws_overloads { overload::draw(&plan) } else { overload::written_out(&overloads, &plan)? };
        if draws_kills {
            commands.worker_kills = commands::draw_kills(&plan);
        }
        let commands = commands.checked(&plan)?;
        let rollout = next_binary.map(|binary| Rollout::draw(binary, &plan));
        Ok(Scenario { plan, combined, moves, overloads, commands, rollout })
    }

    fn with_kinds(mut self, kinds: Vec<AnyKind>) -> Self {
        let timed = self.timed.faults.insert(Vec::new());
        self.phases.clear();
        self.draws_overloads = false;
        self.kills = Kills::NotNamed;
        for kind in kinds {
            match kind {
                AnyKind::Timed(kind) => timed.push(kind),
                AnyKind::Combined(phase) => self.phases.push(phase),
                AnyKind::Overload => self.draws_overloads = true,
                AnyKind::KillWorker => self.kills = Kills::Named,
            }
        }
        self
    }
}

impl From<Wanted> for WantedScenario {
    fn from(timed: Wanted) -> Self {
        Self { timed, ..Self::default() }
    }
}

impl From<File> for WantedScenario {
    fn from(file: File) -> Self {
        let File { nodes, duration, clients, seed, faults, recover_within, load, worker, check, .. } = file;
        let mut timed = Wanted { nodes, duration, clients, seed, faults: None, recover_within, fault: Vec::new() };
        let mut commands = Commands { load, worker, check, worker_kills: Vec::new() };
        for event in file.fault {
            match event {
                AnyEvent::Nodes(event) => timed.fault.push(event),
                AnyEvent::Worker(kill) => commands.worker_kills.push(kill),
            }
        }
        let File { combined, shards, grow: moves, overload: overloads, next_binary, .. } = file;
        let wanted = Self { timed, combined, shards, moves, overloads, commands, next_binary, ..Self::default() };
        match faults {
            Some(kinds) => wanted.with_kinds(kinds),
            None => wanted,
        }
    }
}

impl TryFrom<String> for AnyKind {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        match Phase::named(&name) {
            Some(phase) => Ok(Self::Combined(phase)),
            None if name == overload::NAME => Ok(Self::Overload),
            None if name == KILL_WORKER => Ok(Self::KillWorker),
            None => {
                let with_others =
                    |known: String| format!("{known}, {}, {}, {KILL_WORKER}", Phase::names(), overload::NAME);
                name.parse().map(Self::Timed).map_err(with_others)
            }
        }
    }
}

/// Every phase once, and again while a whole round fits into the time that the plan's faults leave.
fn rounds(mut phases: Vec<Phase>, plan: &Plan, dice: &mut StdRng) -> Vec<WantedCombination> {
    let left = plan.duration.saturating_sub(plan.events.iter().map(Event::ends).max().unwrap_or_default());
    let fitting = left.as_secs().checked_div(COMBINATION_TAKES.as_secs() * phases.len() as u64).unwrap_or(0);
    let mut all = Vec::new();
    for _ in 0..fitting.max(1) {
        phases.shuffle(dice);
        all.extend(phases.iter().copied().map(WantedCombination::any));
    }
    all
}

#[cfg(test)]
mod tests;
