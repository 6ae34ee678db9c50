//! Names of queues, and ids of tasks: `tsk_<queue>.<26 characters>`. The queue in the id selects the shard.

use quorate_http::{
    identity,
    problem::{FieldError, Problem},
};

/// The longest name of a queue, in characters.
pub const QUEUE_CHARS_MAX: usize = 64;
const PREFIX: &str = "tsk_";
/// Comes before the 26 characters in the id of a hook.
const HOOK_MARK: &str = "hook-";
/// Follows the time in the id of a schedule's task, and comes before the 26 characters.
const TIME_MARK: &str = "ms-";

/// The queue of a task's id; `None` if the id is none.
pub fn queue_of(id: &str) -> Option<&str> {
    let (queue, _) = id.strip_prefix(PREFIX)?.rsplit_once('.')?;
    is_queue(queue).then_some(queue)
}

pub fn is_queue(name: &str) -> bool {
    let allowed = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-' | b'.');
    (1..=QUEUE_CHARS_MAX).contains(&name.len()) && name.bytes().all(allowed)
}

/// An error in a field that must name a queue.
pub fn check_queue(field: &str, name: &str) -> Option<FieldError> {
    let detail = || format!("must have 1 to {QUEUE_CHARS_MAX} letters, digits, `_`, `-` or `.`");
    (!is_queue(name)).then(|| FieldError { field: field.to_owned(), detail: detail() })
}

/// A name in a path that must be as that of a queue.
pub fn checked(field: &str, name: String) -> Result<String, Problem> {
    match check_queue(field, &name) {
        None => Ok(name),
        Some(error) => Err(Problem::validation(vec![error])),
    }
}

/// The id of the task number `number` of a request with an idempotency key.
pub fn derived(queue: &str, route: &str, key: &str, number: usize) -> String {
    let route = if number == 0 { route.to_owned() } else { format!("{route}#{number}") };
    identity::derived_id(&format!("{PREFIX}{queue}."), &route, key)
}

/// The id of a hook of the task `ended`. `key` tells it from the other hooks of that task.
pub fn of_hook(queue: &str, ended: &str, key: &str) -> String {
    identity::derived_id(&format!("{PREFIX}{queue}.{HOOK_MARK}"), ended, key)
}

pub fn is_hook(id: &str) -> bool {
    id.starts_with(PREFIX) && id.rsplit_once('.').is_some_and(|(_, last)| last.starts_with(HOOK_MARK))
}

/// The id of the task that a schedule enqueues for the time `at_ms`. `key` names that time in the whole cluster.
pub fn of_occurrence(queue: &str, key: &str, at_ms: u64) -> String {
    identity::derived_id(&format!("{PREFIX}{queue}.{at_ms}{TIME_MARK}"), "schedules", key)
}

/// The time for which a schedule has enqueued a task, in milliseconds since the epoch.
pub fn scheduled_for_ms(id: &str) -> Option<u64> {
    let (_, last) = id.rsplit_once('.')?;
    last.split_once(TIME_MARK)?.0.parse().ok()
}

pub fn random(queue: &str) -> String {
    identity::random_id(&format!("{PREFIX}{queue}."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_names_its_queue() {
        for queue in ["mail", "a.b-c_D", &"q".repeat(64)] {
            assert_eq!(queue_of(&random(queue)), Some(queue));
            assert_eq!(queue_of(&derived(queue, "/v1/tasks", "k", 3)), Some(queue));
        }
        for bad in ["", "tsk_", "tsk_mail", "tsk_.x", "ord_mail.x", "tsk_a b.x"] {
            assert_eq!(queue_of(bad), None, "{bad}");
        }
        assert!(!is_queue("") && !is_queue(&"q".repeat(65)) && !is_queue("a/b") && !is_queue("ä"));
    }

    #[test]
    fn only_the_id_of_a_scheduled_task_names_a_time() {
        let scheduled = of_occurrence("a.7ms-b", "nightly", 1234);
        assert_eq!((queue_of(&scheduled), scheduled_for_ms(&scheduled)), (Some("a.7ms-b"), Some(1234)));
        assert_eq!([random("a.7ms-b"), of_hook("q", &scheduled, "k")].map(|id| scheduled_for_ms(&id)), [None, None]);
    }

    #[test]
    fn tasks_of_one_request_have_different_ids() {
        assert_ne!(derived("q", "/r", "k", 0), derived("q", "/r", "k", 1));
        assert_eq!(derived("q", "/r", "k", 1), derived("q", "/r", "k", 1));
    }
}
