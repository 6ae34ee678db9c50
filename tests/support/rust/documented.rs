//! Reads the shell sessions of the manual and of tests/docs/sessions.

use serde_json::Value;

/// A shell block, and what it prints.
pub type Step = (String, Output);

/// The block that follows a shell block.
#[derive(Debug, Clone)]
pub enum Output {
    /// A `text` block has the exact output.
    Text(String),
    /// A `json` block has each printed value. It may leave out fields, and end a text early with "…".
    Json(Vec<Value>),
}

impl Output {
    pub fn matches(&self, printed: &str) -> bool {
        match self {
            Self::Text(text) => printed.trim() == text,
            Self::Json(shown) => json_values(printed).is_ok_and(|printed| all_match(shown, &printed)),
        }
    }
}

/// A Markdown file whose `sh` blocks run in one shell. The `text` or `json` block after each is its output.
pub struct Session {
    file: &'static str,
    steps_min: usize,
}

/// The sessions that need one node with the shop.
pub const SHOP: [Session; 7] = [
    Session { file: "docs/shop/shop.md", steps_min: 4 },
    Session { file: "docs/shop/webhooks.md", steps_min: 1 },
    Session { file: "tests/docs/sessions/operations.md", steps_min: 7 },
    Session { file: "tests/docs/sessions/orders.md", steps_min: 8 },
    Session { file: "tests/docs/sessions/payments.md", steps_min: 4 },
    Session { file: "tests/docs/sessions/stock.md", steps_min: 6 },
    Session { file: "tests/docs/sessions/webhooks.md", steps_min: 4 },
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
    std::fs::read_to_string(document).expect(document)
}

/// The shell blocks of a text, each with what it prints.
pub fn steps_of(session: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    // Text and code alternate between fences. A code block starts with its language.
    let mut follows_script = false;
    for block in session.split("```").skip(1).step_by(2) {
        let (language, body) = block.split_once('\n').expect("a language, then the block");
        match (language, steps.last_mut().filter(|_| follows_script)) {
            ("sh", _) => steps.push((body.to_owned(), Output::Text(String::new()))),
            ("text", Some((_, output))) => *output = Output::Text(body.trim().to_owned()),
            ("json", Some((_, output))) => *output = Output::Json(json_values(body).expect(body)),
            _ => {}
        }
        follows_script = language == "sh";
    }
    steps
}

fn json_values(text: &str) -> serde_json::Result<Vec<Value>> {
    serde_json::Deserializer::from_str(text).into_iter().collect()
}

fn all_match(shown: &[Value], printed: &[Value]) -> bool {
    shown.len() == printed.len() && shown.iter().zip(printed).all(|(shown, printed)| value_matches(shown, printed))
}

fn value_matches(shown: &Value, printed: &Value) -> bool {
    match (shown, printed) {
        (Value::Object(shown), Value::Object(printed)) => {
            shown.iter().all(|(name, shown)| printed.get(name).is_some_and(|printed| value_matches(shown, printed)))
        }
        (Value::Array(shown), Value::Array(printed)) => all_match(shown, printed),
        (Value::String(shown), Value::String(printed)) => {
            shown.strip_suffix('…').map_or(shown == printed, |start| printed.starts_with(start))
        }
        _ => shown == printed,
    }
}
