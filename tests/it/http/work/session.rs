//! docs/tasks.md has a `curl` example of every route. `tests/tools/sessions.rs` runs the examples.

use super::super::{documented, session::not_run};

#[test]
fn every_route_of_tasks_has_a_curl_that_is_run() {
    let description = serde_json::to_value(quorate::work::openapi::description()).expect("JSON");
    let paths = description["paths"].as_object().expect("paths").iter();
    let routes = paths.flat_map(|(path, methods)| {
        let methods = methods.as_object().expect("methods").keys();
        methods.map(move |method| format!("{} {path}", method.to_uppercase()))
    });
    let missing = not_run(&documented::whole("docs/tasks.md"), &routes.collect::<Vec<_>>());
    assert_eq!(missing, Vec::<String>::new(), "docs/tasks.md runs no curl of these");
}
