//! Reads the shell sessions of the documentation.

use std::path::Path;

/// A shell block, and what it prints.
pub type Step = (String, String);

/// One session in docs/shop.md.
pub struct Part {
    /// The heading at which it begins.
    from: &'static str,
    /// The heading at which it ends.
    to: &'static str,
    steps_min: usize,
}

pub const SHOP: [Part; 5] = [
    Part { from: "### Stock by hand", to: "## Looking after it", steps_min: 5 },
    Part { from: "### Sending and taking back", to: "## Payment", steps_min: 5 },
    Part { from: "### Payments of their own", to: "## Stock", steps_min: 3 },
    Part { from: "## Looking after it", to: "## Every route and its tests", steps_min: 4 },
    Part { from: "## Webhooks", to: "## What the tests show", steps_min: 3 },
];

impl Part {
    pub fn steps(&self) -> Vec<Step> {
        let (Self { from, to, steps_min }, document) = (self, read("docs/shop.md"));
        let (_, session) = document.split_once(&format!("\n{from}\n")).expect("the first heading is there");
        let (session, _) = session.split_once(&format!("\n{to}\n")).expect("the last heading is there");
        let steps = steps_of(session);
        assert!(steps.len() >= *steps_min, "{steps:?}");
        steps
    }
}

/// The steps of a document that is one session.
pub fn whole(document: &str) -> Vec<Step> {
    let steps = steps_of(&read(document));
    assert!(!steps.is_empty(), "{document} has no session");
    steps
}

fn read(document: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(document)).expect(document)
}

/// The shell blocks of a text, each with what it prints.
fn steps_of(session: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    // Text and code alternate between fences. A code block starts with its language.
    for block in session.split("```").skip(1).step_by(2) {
        match (block.split_once('\n').expect("a language, then the block"), steps.last_mut()) {
            (("sh", script), _) => steps.push((script.to_owned(), String::new())),
            (("text", printed), Some((_, expected))) => *expected = printed.trim().to_owned(),
            _ => {}
        }
    }
    steps
}
