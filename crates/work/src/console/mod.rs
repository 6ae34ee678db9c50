//! The console's pages of queues, tasks, workflows, actors, workers, schedules and documents.

/// The files share one scope, so they can use each other's functions. Pages are listed in this order.
const SCRIPT: &str = concat!(
    include_str!("parts.js"),
    include_str!("traceback.js"),
    include_str!("queues.js"),
    include_str!("tasks.js"),
    include_str!("runs.js"),
    include_str!("run_timeline.js"),
    include_str!("run_output.js"),
    include_str!("workflows.js"),
    include_str!("actors.js"),
    include_str!("workers.js"),
    include_str!("schedules.js"),
    include_str!("documents.js"),
);

/// The scripts for [`quorate_http::App::console`].
pub(crate) fn scripts() -> Vec<&'static str> {
    vec![SCRIPT]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_route_that_the_pages_call_is_described() {
        let description = serde_json::to_value(crate::openapi::description()).expect("JSON");
        let is_route = |(method, path): &(&str, &str)| !method.is_empty() && path.starts_with("/v1/");
        let called: Vec<_> = SCRIPT.split('"').filter_map(|text| text.split_once(' ')).filter(is_route).collect();
        for (method, path) in &called {
            assert!(description["paths"][path][method.to_lowercase()].is_object(), "{method} {path} is no route");
        }
        assert!(called.len() >= 20, "{called:?}");
    }
}
