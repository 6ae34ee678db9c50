//! `quorate salvage`: writes a backup from the data directory of one stopped node, and says what may be missing.

use super::{Failure, Progress, Summary, args, output, part::Part};
use crate::{
    Cluster,
    cli::{Program, multi_threaded},
};
use quorate_backup::{Check, Contents};
use quorate_http::time::rfc3339;
use quorate_runtime::cluster::backup::{Coverage, DamagedBackup, Salvage, SalvageError, SalvagedShard};
use quorate_storage as storage;
use quorate_telemetry::__private::program;
use serde_json::{Value, json};
use std::path::Path;

pub(in crate::cli) fn salvage(args: &args::Salvage, program: Program) -> Result<(), Failure> {
    let (dir, scratch) = (&args.data_dir, Part::directory(&args.file));
    refuse_inside(dir, scratch)?;
    let runtime = multi_threaded()?;
    let (apps, _) = runtime.block_on(program.build(Cluster::single_node(dir)))?;
    let mut part = Part::create(&args.file)?;
    let salvage = apps.salvage(dir, scratch).map_err(|error| failure(dir, &error))?;
    let contents = write(&salvage, &mut part).map_err(|error| match error {
        Unwritten::Source(error) => failure(dir, &error),
        Unwritten::File(failure) => failure,
    })?;
    part.keep()?;
    let summary = Summary { contents, added: None, place: args.file.display().to_string() };
    let warnings = warnings(&salvage);
    if args.json {
        let mut json = summary.json();
        json["node"] = salvage.node().into();
        json["missing_shards"] = shards(&salvage, |shard| shard.coverage == Coverage::Missing).into();
        json["by_shard"] = salvage.shards().iter().map(shard_json).collect();
        json["warnings"] = warnings.into();
        return output::answer(&json.to_string());
    }
    summary.answer(&format!("salvaged {summary} in {}", summary.place))?;
    // They are a part of the answer.
    warnings.iter().try_for_each(|warning| output::answer(&format!("warning: {warning}")))
}

/// Nothing may be written to the only copy of the data.
fn refuse_inside(dir: &Path, target: &Path) -> Result<(), Failure> {
    let real = dir.canonicalize().map_err(|error| {
        Failure::usage(format!("{}: {error}; name the `node.data_dir` of a stopped node", dir.display()))
    })?;
    match target.canonicalize().is_ok_and(|target| target.starts_with(real)) {
        true => Err(Failure::usage(format!("the file would be in {}: name one outside of it", dir.display()))),
        false => Ok(()),
    }
}

enum Unwritten {
    Source(SalvageError),
    File(Failure),
}

impl From<SalvageError> for Unwritten {
    fn from(error: SalvageError) -> Self {
        Self::Source(error)
    }
}

fn write(salvage: &Salvage, part: &mut Part) -> Result<Contents, Unwritten> {
    let damaged = |error: DamagedBackup| {
        Unwritten::File(Failure::operation(format!("the salvaged data is damaged: {error}; nothing was kept")))
    };
    let (mut check, mut progress) = (Check::default(), Progress::new("written"));
    salvage.write(|bytes| {
        check.feed(&bytes).map_err(damaged)?;
        progress.add(bytes.len());
        part.write(&bytes).map_err(Unwritten::File)
    })?;
    check.contents().map_err(damaged)
}

fn failure(dir: &Path, error: &SalvageError) -> Failure {
    let dir = dir.display();
    Failure::operation(match error {
        SalvageError::Storage(storage::Error::InUse { .. }) => {
            format!("{error}: stop the running node first, or use `quorate backup` if its cluster has a quorum")
        }
        SalvageError::Storage(storage::Error::Unusable { .. }) => error.to_string(),
        _ => format!("{dir} cannot be salvaged, and is unchanged: {error}"),
    })
}

fn shards(salvage: &Salvage, is_meant: impl Fn(&SalvagedShard) -> bool) -> Vec<u16> {
    salvage.shards().iter().filter(|shard| is_meant(shard)).map(|shard| shard.shard.0).collect()
}

fn shard_json(shard: &SalvagedShard) -> Value {
    let coverage = match shard.coverage {
        Coverage::Replica => "replica",
        Coverage::Outdated => "outdated",
        Coverage::Missing => "missing",
    };
    json!({
        "shard": shard.shard.0,
        "coverage": coverage,
        "last_change_at": shard.last_change_ms.map(rfc3339),
        "replayed_entries": shard.replayed_entries,
        "behind": shard.is_behind,
        "unconfirmed_tells": shard.unconfirmed_tells,
    })
}

/// The losses that are known, then those that one node cannot rule out.
fn warnings(salvage: &Salvage) -> Vec<String> {
    let (node, all) = (salvage.node(), salvage.shards().len());
    let tells: usize = salvage.shards().iter().map(|shard| shard.unconfirmed_tells).sum();
    let known = [
        (
            shards(salvage, |shard| shard.coverage == Coverage::Missing),
            format!(
                "are missing, because {node} has no replica of them; their entities and effects are not in the backup"
            ),
        ),
        (
            shards(salvage, |shard| shard.coverage == Coverage::Outdated),
            format!(
                "are outdated, because {node} had given up or not yet filled their replicas; any number of writes may be missing"
            ),
        ),
        (
            shards(salvage, |shard| shard.is_behind && shard.coverage != Coverage::Missing),
            "lack writes whose effects other shards have; if these writes are repeated, the effects are applied twice"
                .to_owned(),
        ),
        (
            shards(salvage, |shard| shard.unconfirmed_tells > 0),
            format!(
                "sent {tells} tells that their receivers have rejected or lost; after the restore, retry or discard them \
                 (`{} dead-letters list`)",
                program::name()
            ),
        ),
    ];
    let known = known.into_iter().filter(|(shards, _)| !shards.is_empty()).map(|(shards, what)| {
        let numbers: Vec<String> = shards.iter().map(u16::to_string).collect();
        format!("{} of {all} shards ({}) {what}", shards.len(), numbers.join(", "))
    });
    let possible = [
        format!(
            "writes that the other nodes acknowledged without {node} may be missing: its latest change is from {}",
            rfc3339(salvage.header().taken_at_ms)
        ),
        "writes that were in progress may be included, although no client got an answer".to_owned(),
        format!(
            "if {node} was far behind in some shards, older effects between shards may be missing unnoticed: check the \
             books (docs/operate/backup.md, \"Salvaging a node\")"
        ),
    ];
    known.chain(possible).collect()
}
