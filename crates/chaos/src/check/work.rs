//! Each acknowledged task, workflow or document exists once, and its final state has all acknowledged values.
//!
//! Each write has a value of its own. So if the cluster acknowledges two results or two outcomes of one step, the final
//! state contradicts one of them.

use crate::verdict::Verdict;
use serde_json::Value;
use std::collections::BTreeMap;

/// The observations of one client.
pub struct Record {
    pub client: String,
    pub expected: Expected,
    /// The client's items after the faults, or the reason why it has not finished.
    pub found: Result<Vec<Item>, String>,
}

/// The values that the final states must have, by the name of the item. Each value has its JSON pointer.
#[derive(Default)]
pub struct Expected(BTreeMap<String, Vec<(String, Value)>>);

/// A task, a workflow or a document, as the cluster shows it.
pub struct Item {
    pub name: String,
    pub state: Value,
}

impl Expected {
    /// Adds a value. Earlier values for the same pointer stay expected.
    pub fn add(&mut self, item: &str, pointer: &str, value: Value) {
        self.0.entry(item.to_owned()).or_default().push((pointer.to_owned(), value));
    }
}

#[must_use]
pub fn judge<'a>(invariant: &'static str, records: impl IntoIterator<Item = &'a Record>) -> Verdict {
    let mut verdict = Verdict::new(invariant);
    for Record { client, expected, found } in records {
        match found {
            Ok(found) => compare(&mut verdict, client, expected, found),
            Err(reason) => verdict.expect(false, || format!("{client}: {reason}"), Vec::new),
        }
    }
    verdict
}

fn compare(verdict: &mut Verdict, client: &str, expected: &Expected, found: &[Item]) {
    for (name, values) in &expected.0 {
        let copies: Vec<&Item> = found.iter().filter(|item| item.name == *name).collect();
        let problem = match copies.as_slice() {
            [] => Some("is lost".to_owned()),
            [item] => difference(&item.state, values),
            several => Some(format!("exists {} times", several.len())),
        };
        verdict.checked += 1;
        if let Some(problem) = problem {
            verdict.violated(format!("{client}: {name} {problem}"), Vec::new());
        }
    }
    for item in found.iter().filter(|item| !expected.0.contains_key(&item.name)) {
        verdict.violated(format!("{client}: {} was never written: {}", item.name, item.state), Vec::new());
    }
}

/// Describes the first value that the state lacks.
fn difference(state: &Value, values: &[(String, Value)]) -> Option<String> {
    let (pointer, value) = values.iter().find(|(pointer, value)| state.pointer(pointer) != Some(value))?;
    Some(format!("must have {value} at {pointer}, and is {state}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Judges one item with these expected values, of which the cluster shows these copies.
    fn judged(values: &[(&str, Value)], copies: &[Value]) -> Verdict {
        let mut expected = Expected::default();
        for (pointer, value) in values {
            expected.add("item", pointer, value.clone());
        }
        let found = copies.iter().map(|state| Item { name: "item".into(), state: state.clone() }).collect();
        judge("x", [&Record { client: "client".into(), expected, found: Ok(found) }])
    }

    #[track_caller]
    fn assert_violated(verdict: Verdict, detail: &str) {
        assert!(verdict.violations.len() == 1 && verdict.violations[0].detail.contains(detail), "{verdict:?}");
    }

    #[test]
    fn item_must_exist_exactly_once() {
        let values = [("/id", json!("a"))];
        assert!(judged(&values, &[json!({"id": "a"})]).holds());
        assert_violated(judged(&values, &[]), "item is lost");
        assert_violated(judged(&values, &[json!({"id": "a"}), json!({"id": "b"})]), "item exists 2 times");
        assert_violated(judged(&[], &[json!({"id": "a"})]), "item was never written");
    }

    #[test]
    fn task_must_succeed_with_its_only_acknowledged_result() {
        let values = [("/status", json!("succeeded")), ("/result", json!(1)), ("/result", json!(2))];
        let succeeded = [json!({"status": "succeeded", "result": 1})];
        assert!(judged(&values[..2], &succeeded).holds());
        assert_violated(judged(&values, &succeeded), "must have 2 at /result");
        assert_violated(judged(&values[..2], &[json!({"status": "queued"})]), "at /status");
    }

    #[test]
    fn workflow_must_keep_each_acknowledged_step() {
        // The commit of the second step was not acknowledged, so that step may have any value.
        let values = [("/result/0", json!(1)), ("/result/2", json!(3))];
        assert!(judged(&values, &[json!({"result": [1, 9, 3]})]).holds());
        assert_violated(judged(&values, &[json!({"result": [8, 9, 3]})]), "must have 1 at /result/0");
        assert_violated(judged(&values, &[json!({"result": [1, 3]})]), "must have 3 at /result/2");
    }

    #[test]
    fn document_must_have_its_last_acknowledged_value_and_version() {
        let values = [("/document", json!("second")), ("/version", json!(2))];
        assert!(judged(&values, &[json!({"document": "second", "version": 2})]).holds());
        assert_violated(judged(&values, &[json!({"document": "first", "version": 1})]), "at /document");
        assert_violated(judged(&values, &[json!({"document": "second", "version": 3})]), "at /version");
    }

    #[test]
    fn client_that_does_not_finish_is_a_violation() {
        let record = Record { client: "client".into(), expected: Expected::default(), found: Err("timeout".into()) };
        assert_violated(judge("x", [&record]), "client: timeout");
    }
}
