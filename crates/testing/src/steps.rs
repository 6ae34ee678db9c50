//! The latest steps of a world, for the report of a failure.

use std::{collections::VecDeque, fmt, time::Duration};

/// Number of lines that are kept.
const LINES_MAX: usize = 400;
/// Maximum length of a line, in characters.
const LINE_CHARS_MAX: usize = 400;

/// Writes a line. Most lines are never read, so their values stay encoded until then.
type Line = Box<dyn Fn() -> String>;

#[derive(Default)]
pub struct Steps {
    /// The first line of a step has its time.
    lines: VecDeque<(Option<Duration>, Line)>,
    left_out: usize,
}

impl Steps {
    /// Begins a step at a time since the start of the world.
    pub fn begin(&mut self, at: Duration, line: impl Fn() -> String + 'static) {
        self.add(Some(at), Box::new(line));
    }

    /// Adds a result to the latest step.
    pub fn note(&mut self, line: impl Fn() -> String + 'static) {
        self.add(None, Box::new(line));
    }

    fn add(&mut self, at: Option<Duration>, line: Line) {
        if self.lines.len() == LINES_MAX {
            self.lines.pop_front();
            self.left_out += 1;
        }
        self.lines.push_back((at, line));
    }
}

impl fmt::Display for Steps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.left_out > 0 {
            writeln!(f, "({} earlier lines are left out)", self.left_out)?;
        }
        self.lines.iter().try_for_each(|(at, line)| {
            let line = line();
            let cut = if line.chars().count() > LINE_CHARS_MAX { "…" } else { "" };
            match at {
                Some(at) => writeln!(f, "{:>10.3}s {line:.LINE_CHARS_MAX$}{cut}", at.as_secs_f64()),
                None => writeln!(f, "{:14}{line:.LINE_CHARS_MAX$}{cut}", ""),
            }
        })
    }
}
