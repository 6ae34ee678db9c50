//! Chooses among the clusters whose backups are in one store.

use super::{Failure, output};
use quorate_backup::{Entry, Series, Stored};
use std::io::{self, BufRead, IsTerminal as _};

/// Asks the operator on a terminal. Elsewhere it fails, and lists the clusters.
pub(super) fn choose<'a>(store: &str, series: &'a [Series], may_ask: bool) -> Result<&'a Series, Failure> {
    if may_ask && io::stdin().is_terminal() && output::is_terminal() {
        output::note(&format!("{store} has the backups of several clusters:"));
        (1..).zip(series).for_each(|(number, series)| output::note(&format!("  {number}  {series}")));
        output::note("Type the number of the cluster to restore:");
        if let Some(chosen) = read_choice(io::stdin().lock(), series) {
            return Ok(chosen);
        }
    }
    let clusters: Vec<String> = series.iter().map(Series::to_string).collect();
    Err(Failure::usage(format!(
        "{store} has the backups of several clusters: {}; nothing was sent: choose one with --cluster ID, or a backup \
         with --backup NAME (`quorate backup verify {store}` shows their sizes)",
        clusters.join("; ")
    )))
}

/// The latest backup of the only cluster whose id begins with `id`.
pub(super) fn latest_of_cluster(store: &str, entries: Vec<Entry>, id: &str) -> Result<Stored, Failure> {
    let readable = entries.into_iter().filter_map(|entry| Some((entry.lineage?.cluster, entry.stored)));
    let mut fitting = readable.filter(|(cluster, _)| cluster.to_string().starts_with(id));
    let problem = match fitting.next() {
        Some((cluster, latest)) if fitting.all(|(other, _)| other == cluster) => return Ok(latest),
        Some(_) => "several clusters",
        None => "no cluster",
    };
    Err(Failure::usage(format!("--cluster {id} names {problem} in {store}: see `quorate backup list {store}`")))
}

/// Reads one line with a number from 1 on. There is no default.
fn read_choice<T>(input: impl BufRead, among: &[T]) -> Option<&T> {
    let number: usize = input.lines().next()?.ok()?.trim().parse().ok()?;
    among.get(number.checked_sub(1)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_listed_number_chooses() {
        assert_eq!(read_choice(" 2\n".as_bytes(), &['a', 'b']), Some(&'b'));
        for typed in ["", "\n", "0\n", "3\n", "yes\n"] {
            assert_eq!(read_choice(typed.as_bytes(), &['a', 'b']), None, "{typed:?}");
        }
    }
}
