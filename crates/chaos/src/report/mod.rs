//! The results of a run: `report.json` for programs, `report.html` for people, and the history.

mod chart;
mod html;

use super::{
    check::app::LOAD_WRITES,
    faults::Times,
    history::{History, Outcome},
    plan::Plan,
    schedule::Event,
    timeline::{self, Point},
    verdict::Verdict,
};
use serde::Serialize;
use std::{
    fs, io,
    path::{Path, PathBuf},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

/// Time after recovery in which an outage still counts as an effect of the fault.
const AFTERMATH: Duration = Duration::from_secs(5);
/// The terminal shows this many lines of a command's output, and this many characters of each.
const LINES_SHOWN_MAX: usize = 20;
const LINE_CHARS_MAX: usize = 400;

#[derive(Debug, Clone, Serialize)]
pub struct Report {
    /// `passed`, `violated`, or `inconclusive` if there is no violation but a checker did not decide.
    pub verdict: &'static str,
    /// The command that repeats the run.
    pub command: String,
    pub version: &'static str,
    pub system: System,
    pub ended_at_unix_ms: u64,
    pub network: Network,
    pub totals: Totals,
    pub verdicts: Vec<Verdict>,
    pub faults: Vec<FaultRecord>,
    pub plan: Plan,
    pub timeline: Vec<Point>,
    /// The directory with logs and data of the nodes, if it was kept.
    pub evidence: Option<String>,
}

/// The way in which network faults were caused.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Network {
    /// As on the command line: `namespace` or `proxy`.
    pub way: &'static str,
    /// The way and the reason for it, for people.
    pub about: String,
    /// Its id, as in `/proc`. It ended with the run.
    pub namespace: Option<String>,
    /// Number of packets that nft dropped.
    pub packets_dropped: Option<u64>,
}

impl Network {
    fn render(&self) -> String {
        let dropped = self.packets_dropped.map_or_else(String::new, |count| format!("; {count} packets dropped"));
        format!("{}{dropped}", self.about)
    }
}

/// The machine of the run.
#[derive(Debug, Clone, Serialize)]
pub struct System {
    pub cores: usize,
    pub kernel: String,
}

impl System {
    pub fn this() -> Self {
        let read = |path| fs::read_to_string(path).map(|text| text.trim().to_owned()).unwrap_or_default();
        let kernel = format!("{} {}", read("/proc/sys/kernel/ostype"), read("/proc/sys/kernel/osrelease"));
        Self { cores: std::thread::available_parallelism().map_or(1, usize::from), kernel: kernel.trim().to_owned() }
    }
}

/// Numbers of attempts in the whole run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Totals {
    pub operations: u64,
    pub acknowledged: u64,
    pub acknowledged_writes: u64,
    /// Refused permanently: out of stock, an illegal transition, a version mismatch.
    pub declined: u64,
    pub refused: u64,
    pub unknown: u64,
}

impl Totals {
    pub fn add(&mut self, history: &History) {
        for operation in &history.operations {
            self.operations += 1;
            let acknowledged = operation.acknowledged().is_some();
            self.acknowledged += u64::from(acknowledged);
            self.acknowledged_writes += u64::from(acknowledged && operation.is_write());
            self.declined += u64::from(!acknowledged && matches!(operation.outcome, Outcome::Answered { .. }));
            self.refused += u64::from(matches!(operation.outcome, Outcome::Refused { .. }));
            self.unknown += u64::from(operation.is_unknown());
        }
    }
}

/// A fault that was carried out. Times are seconds since the load began.
#[derive(Debug, Clone, Serialize)]
pub struct FaultRecord {
    pub name: String,
    pub expectation: &'static str,
    pub planned_at_s: f64,
    pub begun_s: Option<f64>,
    pub healed_s: Option<f64>,
    /// The time at which the cluster had recovered.
    pub gone_s: f64,
    /// The longest time without an acknowledged write. It is measured from the fault's start until five seconds after
    /// recovery, or until the next fault.
    pub longest_gap_ms: Option<u64>,
    pub trouble: Option<String>,
}

impl FaultRecord {
    pub fn new(event: &Event, times: Times, started: Instant, trouble: Option<String>) -> Self {
        Self::named(event.fault.to_string(), event.fault.expectation(), event.at, times, started, trouble)
    }

    /// Like [`Self::new`], for any fault that is planned for the time `at`.
    pub(crate) fn named(
        name: String,
        expectation: &'static str,
        at: Duration,
        times: Times,
        started: Instant,
        trouble: Option<String>,
    ) -> Self {
        let seconds = |at: Instant| (at.duration_since(started).as_secs_f64() * 1000.0).round() / 1000.0;
        Self {
            name,
            expectation,
            planned_at_s: at.as_secs_f64(),
            begun_s: times.begun.map(seconds),
            healed_s: times.healed.map(seconds),
            gone_s: seconds(Instant::now()),
            longest_gap_ms: None,
            trouble,
        }
    }
}

/// Sets each fault's longest time without an acknowledged write. `times` are those of the acknowledged writes, in
/// order, in microseconds since the load began.
pub fn measure_gaps(faults: &mut [FaultRecord], times: &[u64]) {
    let us = |seconds: f64| (seconds * 1e6) as u64;
    let mut begins: Vec<u64> = faults.iter().filter_map(|fault| fault.begun_s).map(us).collect();
    begins.sort_unstable();
    for fault in faults {
        let Some(begun) = fault.begun_s.map(us) else { continue };
        let aftermath = us(fault.gone_s) + AFTERMATH.as_micros() as u64;
        // Effects of the next fault do not count.
        let next = begins.iter().copied().find(|next| *next > begun).unwrap_or(u64::MAX);
        let gap = timeline::longest_gap(times, begun..aftermath.min(next));
        fault.longest_gap_ms = gap.map(|gap| gap.as_millis() as u64);
    }
}

impl Report {
    pub fn new(
        command: String,
        plan: Plan,
        system: System,
        mut faults: Vec<FaultRecord>,
        timeline: Vec<Point>,
        verdicts: Vec<Verdict>,
    ) -> Self {
        faults.sort_by(|a, b| a.planned_at_s.total_cmp(&b.planned_at_s));
        let verdict = if verdicts.iter().any(|verdict| !verdict.violations.is_empty()) {
            "violated"
        } else if verdicts.iter().any(Verdict::is_undecided) {
            "inconclusive"
        } else {
            "passed"
        };
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self {
            verdict,
            command,
            version: env!("CARGO_PKG_VERSION"),
            system,
            ended_at_unix_ms: since.as_millis() as u64,
            network: Network::default(),
            totals: Totals::default(),
            verdicts,
            faults,
            plan,
            timeline,
            evidence: None,
        }
    }

    pub fn is_violated(&self) -> bool {
        self.verdicts.iter().any(|verdict| !verdict.violations.is_empty())
    }

    /// The first violation, as one line for the terminal.
    pub fn first_violation(&self) -> Option<String> {
        let verdict = self.verdicts.iter().find(|verdict| !verdict.violations.is_empty())?;
        verdict.violations.first().map(|violation| format!("{}: {}", verdict.invariant, violation.detail))
    }

    /// The reason why the run has not passed, as one line for the terminal.
    pub fn failure(&self) -> Option<String> {
        let undecided = || {
            let verdict = self.verdicts.iter().find(|verdict| verdict.is_undecided())?;
            Some(format!("{}: {}", verdict.invariant, mark(verdict).1))
        };
        self.first_violation().or_else(undecided).map(|reason| format!("{}: {reason}", self.verdict))
    }

    /// Creates a directory and writes `report.json`, `report.html` and `history.jsonl` into it.
    ///
    /// # Errors
    /// The directory or a file cannot be written.
    pub fn write(&self, dir: &Path, history: &History) -> io::Result<PathBuf> {
        fs::create_dir_all(dir)?;
        let json = serde_json::to_string_pretty(self).map_err(io::Error::other)?;
        fs::write(dir.join("report.json"), json + "\n")?;
        history.write(io::BufWriter::new(fs::File::create(dir.join("history.jsonl"))?))?;
        let page = dir.join("report.html");
        fs::write(&page, html::render(self))?;
        Ok(page)
    }

    /// The summary for the terminal.
    pub fn render(&self) -> String {
        let mut text = String::new();
        for fault in &self.faults {
            let at = fault.begun_s.map_or_else(|| "   not done".into(), |at| format!("{at:>9.1} s"));
            let gap = fault.longest_gap_ms.map_or_else(String::new, |gap| format!("longest gap {gap} ms"));
            text.push_str(format!("  {at}  {:<36} {gap}", fault.name).trim_end());
            text.push('\n');
        }
        text.extend(self.verdicts.iter().filter_map(render_output));
        text.push('\n');
        for verdict in &self.verdicts {
            let (mark, what) = mark(verdict);
            text.push_str(&format!("  {mark} {:<28} {what}\n", verdict.invariant));
            if let Some(meaning) = verdict.meaning
                && (self.has_own_load() || !verdict.holds())
            {
                let prefix = if verdict.holds() { "" } else { "Expected: " };
                text.push_str(&format!("      {prefix}{meaning}\n"));
            }
            for violation in &verdict.violations {
                text.push_str(&format!("      {}\n", violation.detail));
            }
        }
        let Totals { operations, acknowledged, declined, refused, unknown, .. } = self.totals;
        text.push_str(&format!(
            "\n  {operations} attempts: {acknowledged} acknowledged, {declined} declined, {refused} refused, {unknown} unknown\n  network: {}\n  again: {}\n",
            self.network.render(),
            self.command
        ));
        text
    }

    /// True if the load was the user's. The run knows no times of its requests.
    fn has_own_load(&self) -> bool {
        self.verdicts.iter().any(|verdict| verdict.invariant == LOAD_WRITES)
    }
}

/// The last lines of a command's output, for the terminal.
fn render_output(verdict: &Verdict) -> Option<String> {
    let command = verdict.command.as_ref().filter(|command| !command.output.trim().is_empty())?;
    let lines: Vec<&str> = command.output.trim_end().lines().collect();
    let left_out = lines.len().saturating_sub(LINES_SHOWN_MAX);
    let part = if left_out > 0 { "the end of the output" } else { "the output" };
    let mut text = format!("\n  {part} of the {}:\n", command.name);
    for line in &lines[left_out..] {
        text.push_str(&format!("  | {}\n", line.chars().take(LINE_CHARS_MAX).collect::<String>()));
    }
    Some(text)
}

/// A symbol and a sentence for a verdict.
fn mark(verdict: &Verdict) -> (&'static str, String) {
    let skipped = verdict.skipped.as_ref().map_or(String::new(), |why| format!("; not checked: {why}"));
    match (verdict.violations.len(), verdict.checked) {
        (0, 0) if verdict.skipped.is_some() => ("–", skipped.trim_start_matches("; ").to_owned()),
        (0, checked) => (if verdict.is_undecided() { "–" } else { "✓" }, format!("{checked} checked{skipped}")),
        (violations, checked) => ("✗", format!("{violations} violations, {checked} checked{skipped}")),
    }
}

#[cfg(test)]
mod tests;
