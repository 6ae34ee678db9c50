//! Reads the shell sessions of the manual and of tests/sessions.

use std::path::Path;

/// A shell block, and what it prints.
pub type Step = (String, String);

/// A Markdown file whose `sh` blocks run in one shell. The `text` block after each is its output.
pub struct Session {
    file: &'static str,
    steps_min: usize,
}

/// The sessions that need one node with the shop.
pub const SHOP: [Session; 7] = [
    Session { file: "docs/shop.md", steps_min: 4 },
    Session { file: "docs/webhooks.md", steps_min: 1 },
    Session { file: "tests/sessions/operations.md", steps_min: 7 },
    Session { file: "tests/sessions/orders.md", steps_min: 8 },
    Session { file: "tests/sessions/payments.md", steps_min: 4 },
    Session { file: "tests/sessions/stock.md", steps_min: 6 },
    Session { file: "tests/sessions/webhooks.md", steps_min: 4 },
];

impl Session {
    pub fn steps(&self) -> Vec<Step> {
        let steps = whole(self.file);
        assert!(steps.len() >= self.steps_min, "{}: {steps:?}", self.file);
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
