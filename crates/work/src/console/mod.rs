//! The console's pages of queues, tasks, workflows, actors, workers, schedules and documents.

/// The files share one scope, so they can use each other's functions. Pages are listed in this order.
const SCRIPT: &str = concat!(
    include_str!("parts.js"),
    include_str!("traceback.js"),
    include_str!("queues.js"),
    include_str!("queue_actions.js"),
    include_str!("tasks.js"),
    include_str!("task.js"),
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
