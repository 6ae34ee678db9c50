//! The output of a workflow as its readers get it.

use crate::{
    json::JsonText,
    runs::{messages::Fact, output::Execution, shown, state::Status},
    tasks::End,
};
use serde::Serialize;
use std::fmt;
use utoipa::ToSchema;

/// An item of a workflow's output.
#[derive(Debug, Serialize, ToSchema)]
pub struct OutputItem {
    /// Send it as `starting_after` or `Last-Event-ID` to get the items after this one.
    #[schema(value_type = String, example = "1795449624000007")]
    pub cursor: Cursor,
    /// `output`: a step has emitted `value`. `retry`: the step runs again, so its earlier values are void. `progress`:
    /// the workflow has set it to `value`. `reset`: the workflow has begun again. `truncated`: further values are
    /// dropped. `end`: the workflow has ended.
    pub r#type: &'static str,
    /// The name of the step.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub step: Option<String>,
    /// Grows each time that the step runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub execution: Option<u32>,
    /// Of `end`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(inline, nullable = false)]
    pub status: Option<Status>,
    /// Of `end`: the result or the error.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    pub value: Option<JsonText>,
}

/// A place in the history: after the event `sequence`, or after some of its items.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cursor {
    sequence: u64,
    /// `usize::MAX` for all.
    items: usize,
}

impl Cursor {
    pub fn after(sequence: u64) -> Self {
        Self { sequence, items: usize::MAX }
    }

    pub fn parse(text: &str) -> Option<Self> {
        match text.split_once('-') {
            Some((sequence, items)) => Some(Self { sequence: sequence.parse().ok()?, items: items.parse().ok()? }),
            None => text.parse().ok().map(Self::after),
        }
    }

    /// The last event that lies wholly before it.
    pub fn last_whole_event(self) -> u64 {
        if self.items == usize::MAX { self.sequence } else { self.sequence.saturating_sub(1) }
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.items {
            usize::MAX => write!(f, "{}", self.sequence),
            items => write!(f, "{}-{items}", self.sequence),
        }
    }
}

impl Serialize for Cursor {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl OutputItem {
    /// The items of an event. `is_first`: the reader has seen no earlier event.
    pub fn of(sequence: u64, fact: &Fact, is_first: bool) -> Vec<Self> {
        let cursor = Cursor::after(sequence);
        let bare = |r#type| Self { cursor, r#type, step: None, execution: None, status: None, value: None };
        let of_step = |r#type, by: &Execution, value| Self {
            step: Some(by.step.to_string()),
            execution: Some(by.number),
            value,
            ..bare(r#type)
        };
        let mut items = match fact {
            Fact::Emitted { execution, is_retry, values } => {
                let values = values.iter().map(|value| of_step("output", execution, Some(shown(value))));
                is_retry.then(|| of_step("retry", execution, None)).into_iter().chain(values).collect()
            }
            Fact::Progressed { value } => vec![Self { value: Some(shown(value)), ..bare("progress") }],
            Fact::OutputTruncated => vec![bare("truncated")],
            Fact::Restarted { .. } => vec![bare("reset")],
            Fact::Started { .. } | Fact::Snapshot(_) if !is_first => vec![bare("reset")],
            Fact::Ended { end, outcome, .. } => {
                let status = match end {
                    End::Succeeded => Status::Succeeded,
                    End::Failed => Status::Failed,
                    End::Cancelled => Status::Cancelled,
                };
                vec![Self { status: Some(status), value: outcome.as_ref().map(shown), ..bare("end") }]
            }
            _ => Vec::new(),
        };
        let before_last = items.len().saturating_sub(1);
        for (index, item) in items[..before_last].iter_mut().enumerate() {
            item.cursor.items = index + 1;
        }
        items
    }

    pub fn is_end(&self) -> bool {
        self.status.is_some()
    }
}
