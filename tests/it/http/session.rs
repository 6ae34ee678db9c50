//! Reads the curls of the shell sessions. `tests/tools/sessions.rs` runs them.

use super::documented::{Step, steps_of};

/// The routes that no curl in these steps asks for.
pub fn not_run(steps: &[Step], routes: &[String]) -> Vec<String> {
    let run: Vec<(String, String)> = steps.iter().flat_map(|(script, _)| curls(script)).collect();
    let is_missing = |route: &&String| {
        let (method, template) = route.split_once(' ').expect("a method and a path");
        !run.iter().any(|(by, path)| by == method && is_of(template, path))
    };
    routes.iter().filter(is_missing).cloned().collect()
}

/// Method and path of each curl.
fn curls(script: &str) -> Vec<(String, String)> {
    let script = script.replace("\\\n", " ");
    let commands = script.split("curl ").skip(1).map(|rest| rest.split(['|', ';', '\n']).next().unwrap_or_default());
    let curl = |command: &str| {
        let words: Vec<&str> = command.split_whitespace().collect();
        let method = words.iter().position(|word| *word == "-X").and_then(|at| words.get(at + 1));
        let (_, path) = command.split_once("127.0.0.1:8080").expect("a curl of this node");
        let path = path.split(['"', ' ', '?']).next().unwrap_or_default();
        (method.copied().unwrap_or("GET").to_owned(), path.to_owned())
    };
    commands.map(curl).collect()
}

/// True if the path matches the template. A shell substitution matches only a parameter.
fn is_of(template: &str, path: &str) -> bool {
    let (mut expected, mut given) = (template.split('/'), path.split('/'));
    loop {
        match (expected.next(), given.next()) {
            (None, None) => return true,
            (Some(segment), Some(word)) if segment == word => {}
            (Some(segment), Some(word)) if segment.starts_with('{') && !word.is_empty() => {}
            _ => return false,
        }
    }
}

#[test]
fn a_curl_is_read_as_the_shell_reads_it() {
    let script = "curl -s -X POST \"http://127.0.0.1:8080/v1/orders/$ORDER/cancel\" \\\n  -d '{}' | grep x\ncurl -s http://127.0.0.1:8080/livez?verbose";
    let owned = |method: &str, path: &str| (method.to_owned(), path.to_owned());
    assert_eq!(curls(script), [owned("POST", "/v1/orders/$ORDER/cancel"), owned("GET", "/livez")]);
    assert!(is_of("/v1/orders/{id}/cancel", "/v1/orders/$ORDER/cancel"));
    assert!(!is_of("/v1/orders/{id}", "/v1/orders/$ORDER/cancel") && !is_of("/v1/orders/{id}", "/v1/orders/"));
}

#[test]
fn json_block_may_leave_out_only_fields_and_the_end_of_a_text() {
    let steps = steps_of("```sh\ncurl\n```\n```json\n{\"id\": \"tsk_…\", \"tags\": [1]}\n```");
    let shown = &steps[0].1;
    assert!(shown.matches(r#"{"id":"tsk_7","tags":[1],"more":true}"#));
    for wrong in [r#"{"id":"ord_7","tags":[1]}"#, r#"{"id":"tsk_7","tags":[1,2]}"#, r#"{"id":"tsk_7"}"#, "", "502 Bad"]
    {
        assert!(!shown.matches(wrong), "{wrong}");
    }
}
