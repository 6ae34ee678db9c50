//! Shows the progress of a resharding on stderr.

use crate::cli::{
    operator::{list, text},
    output,
};
use serde_json::Value;
use std::time::{Duration, Instant};

/// Time between two reports while the step stays the same.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// The last report.
#[derive(Default)]
pub(super) struct Progress {
    at: Option<Instant>,
    step: Value,
    problems: Vec<Value>,
}

impl Progress {
    /// A terminal gets one line that is redrawn. Problems get lines of their own, because they can be too long for it.
    pub fn show(&mut self, moving: &Value) {
        let (line, problems) = (render(moving), list(&moving["problems"]));
        let has_changed = self.step != moving["step"] || self.problems.len() != problems.len();
        if has_changed || self.at.is_none_or(|at| at.elapsed() >= REPORT_INTERVAL) {
            output::redraw("");
            if !output::is_terminal() {
                output::note(&line);
            }
            for problem in problems.iter().filter(|problem| !self.problems.contains(problem)) {
                output::note(&format!("problem: {}", text(problem)));
            }
            *self = Self { at: Some(Instant::now()), step: moving["step"].clone(), problems: problems.to_vec() };
        }
        output::redraw(&line);
    }
}

/// `copying: 1200 of about 5000 rows, backlog 17`
fn render(moving: &Value) -> String {
    let number = |field: &str| moving[field].as_u64().unwrap_or(0);
    let (step, copied) = (text(&moving["step"]).replace('_', " "), number("rows_copied"));
    let rows = match number("rows_estimated") {
        estimated if step == "copying" && estimated > copied => format!("{copied} of about {estimated} rows"),
        _ => format!("{copied} rows"),
    };
    let mut line = format!("{step}: {rows}, backlog {}", number("backlog"));
    if number("attempts") > 0 {
        line += &format!(", attempts to switch: {}", number("attempts"));
    }
    if !list(&moving["problems"]).is_empty() {
        line += ", WAITING";
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn estimate_is_shown_only_while_the_copy_is_below_it() {
        let line = |step: &str, copied: u64, attempts: u32, problems: &[&str]| {
            render(&json!({"step": step, "rows_copied": copied, "rows_estimated": 50, "backlog": 7,
                           "attempts": attempts, "problems": problems}))
        };
        assert_eq!(line("copying", 12, 0, &[]), "copying: 12 of about 50 rows, backlog 7");
        assert_eq!(line("copying", 60, 0, &["no owner"]), "copying: 60 rows, backlog 7, WAITING");
        assert_eq!(line("catching_up", 40, 2, &[]), "catching up: 40 rows, backlog 7, attempts to switch: 2");
    }
}
