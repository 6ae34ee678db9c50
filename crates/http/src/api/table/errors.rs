//! The errors of an import: the first ones with their position, and the number of the rest.

use crate::api::problem::{FieldError, Problem};
use serde::Serialize;
use serde_json::json;

/// Maximum number of errors in an answer.
const ERRORS_MAX: usize = 100;
/// Maximum number of characters of a cell in an answer.
const EXCERPT_CHARS_MAX: usize = 80;

/// The part of a file that an error is about.
#[derive(Debug, Clone, Copy, Default)]
pub struct Position<'a> {
    /// The line in the file, from 1; `None` if the error is not about one line.
    pub line: Option<usize>,
    /// As the header of the file has it.
    pub column: Option<&'a str>,
    /// The content of the wrong cell, if the error is about one.
    pub value: Option<&'a str>,
}

/// Collects the errors of a file.
#[derive(Debug, Default)]
pub struct Errors {
    first: Vec<Listed>,
    more: usize,
}

#[derive(Debug, Serialize)]
struct Listed {
    #[serde(flatten)]
    error: FieldError,
    #[serde(skip_serializing_if = "Option::is_none")]
    line: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    column: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
}

impl Position<'_> {
    /// The position of a whole line, counted from 1.
    pub fn line(line: usize) -> Self {
        Self { line: Some(line), ..Self::default() }
    }
}

impl Errors {
    /// Adds an error. If the position has a value, `what` continues a sentence that begins with it.
    pub fn add(&mut self, field: impl Into<String>, at: Position<'_>, what: &str) {
        if self.first.len() == ERRORS_MAX {
            self.more += 1;
            return;
        }
        let (line, column, value) = (at.line, at.column.map(excerpt), at.value.map(excerpt));
        let place = match (line, &column) {
            (Some(line), Some(column)) => format!("line {line}, column `{column}`: "),
            (Some(line), None) => format!("line {line}: "),
            (None, _) => String::new(),
        };
        let subject = value.as_ref().map(|value| format!("`{value}` ")).unwrap_or_default();
        let error = FieldError { field: field.into(), detail: format!("{place}{subject}{what}") };
        self.first.push(Listed { error, line, column, value });
    }

    /// A 422 problem with one error.
    pub fn only(field: &str, at: Position<'_>, what: &str) -> Problem {
        let mut errors = Self::default();
        errors.add(field, at, what);
        errors.problem()
    }

    /// # Errors
    /// A 422 problem, if there are errors.
    pub fn finish(self) -> Result<(), Problem> {
        if self.first.is_empty() { Ok(()) } else { Err(self.problem()) }
    }

    fn problem(self) -> Problem {
        let mut problem = Problem::validation(self.first.iter().map(|listed| listed.error.clone()).collect());
        if let [first, _, ..] = &self.first[..] {
            let all = self.first.len() + self.more;
            problem.detail = format!("the file has {all} errors, and nothing changed; first {}", first.error.detail);
        }
        // The response gets the errors with their positions.
        problem.with("errors", json!(self.first)).with("more_errors", self.more.into())
    }
}

/// The beginning of a cell, for an answer.
pub fn excerpt(cell: &str) -> String {
    match cell.char_indices().nth(EXCERPT_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &cell[..end]),
        None => cell.to_owned(),
    }
}
