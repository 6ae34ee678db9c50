//! The pages about tasks, documents and runs have a `curl` example of every route. `tests/tools/sessions.rs` runs the examples.

use super::super::{documented, session::not_run};

#[test]
fn every_route_of_tasks_has_a_curl_that_is_run() {
    let description = serde_json::to_value(quorate_work::openapi::description()).expect("JSON");
    let paths = description["paths"].as_object().expect("paths").iter();
    let routes = paths.flat_map(|(path, methods)| {
        let methods = methods.as_object().expect("methods").keys();
        methods.map(move |method| format!("{} {path}", method.to_uppercase()))
    });
    let steps = ["docs/reference/tasks.md", "docs/reference/documents.md", "docs/reference/runs.md"]
        .map(documented::whole)
        .concat();
    let missing = not_run(&steps, &routes.collect::<Vec<_>>());
    assert_eq!(missing, Vec::<String>::new(), "the manual runs no curl of these");
}
