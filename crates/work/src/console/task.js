// One task with its arguments, its result, its error and its buttons.

/* global ask, callExactly, callOf, card, changeButton, facts, h, json, link, queueLink, quickButton, runLink */
/* global runTimeOf, sentences, showError, span, time, workerLink, workerOf */
/* exported hasEnded, hasRequester, readTask, showTask, taskActions */

const hasEnded = ({ status }) => ["succeeded", "failed", "cancelled"].includes(status);
/** True if a workflow, an actor or a job gets the outcome. Such a task cannot be retried or deleted. */
const hasRequester = (task) => (task.parent_id ?? task.job_of) !== undefined;
const readTask = (id) => callExactly("GET /v1/tasks/{id}", { id });

/** The type of the workflow, the actor or the job that gets the outcome, and a link to it. */
function requesterOf({ parent_id: parent, job_of: entity }) {
  if (parent === undefined) return ["job", h("a", { href: link(["jobs"]) }, entity)];
  const [, letter, kind, key] = /^(.):([^:]*):(.*)$/.exec(parent);
  const type = letter === "w" ? "workflow" : "actor";
  return [type, runLink(type, { kind, key })];
}

function requesterNotice(task) {
  const [type, requester] = requesterOf(task);
  return h("p", { class: "notice", "data-key": "requester" }, `This task reports its outcome to the ${type} `, type === "job" && "of ", requester,
    ", so it cannot be retried or deleted here.");
}

function showTask(task) {
  const { name, text } = callOf(task.payload);
  return [
    hasRequester(task) && requesterNotice(task),
    task.last_error !== undefined && card(task.status === "failed" ? "Error" : "Last error", showError(task.last_error)),
    task.result !== undefined && card("Result", json(task.result)),
    name === null ? card("Payload", json(task.payload)) : card("Arguments", h("div", { class: "stack tight" },
      h("pre", { class: "text", tabindex: 0 }, `${name}(${text})`),
      h("details", {}, h("summary", { class: "quiet" }, "Payload"), json(task.payload)))),
    card("Details", taskFacts(task)),
  ];
}

function taskFacts(task) {
  const at = (label, value) => value && [label, time(value, true)];
  return facts([
    ["Queue", queueLink(task.queue)],
    ["Attempts", `${task.attempts} of ${task.attempts_max}`],
    ["Priority", task.priority],
    task.key && ["Key", task.key],
    task.unique_key && ["Unique key", task.unique_key],
    workerOf(task) !== undefined && ["Worker", workerLink(workerOf(task))],
    at("Scheduled for", task.scheduled_for),
    at("Created", task.created_at),
    at(task.attempts > 1 ? "Last attempt started" : "Started", task.last_attempt?.started_at),
    task.last_attempt && ["Run time", runTimeOf(task)],
    at(hasEnded(task) ? "Ended" : "Last change", task.updated_at),
    hasEnded(task) && ["From creation to end", span(task.created_at, task.updated_at)],
    at("Next attempt", task.next_attempt_at),
    at("Lease ends", task.lease_until),
    at("Deadline", task.deadline_at),
  ]);
}

function taskActions(task) {
  const target = (route) => ({ route, id: task.id, scope: task.queue });
  if (!hasEnded(task)) return changeButton("Cancel task", target("POST /v1/tasks/{id}/cancel"), (change) => askToCancelTask(task, change));
  return !hasRequester(task) && [
    task.status === "failed" && quickButton("Retry", target("POST /v1/tasks/{id}/retry"), "The task is queued again.", { style: "main" }),
    changeButton("Delete", target("DELETE /v1/tasks/{id}"), (change) => askToDeleteTask(task, change)),
  ];
}

/** The options of `ask` that each dialog of a task has. */
const aboutTask = (task) => ({ subject: [callOf(task.payload).name, task.id].filter(Boolean).join(" "), seen: task, read: () => readTask(task.id) });

function askToCancelTask(task, change) {
  ask({
    ...aboutTask(task), title: "Cancel this task?", confirm: "Cancel task", isDanger: true,
    factsOf: (seen) => [seen.status === "running", hasEnded(seen)], isPossible: (seen) => !hasEnded(seen),
    content: ({ status, attempts }) => h("p", {}, sentences(
      status === "running" ? "Its worker is told to stop when it next extends its lease." : `It will not run${attempts > 0 ? " again" : ""}.`,
      attempts > 0 && "Work that it has already done stays done.",
      hasRequester(task) && `Its ${requesterOf(task)[0]} learns that it was cancelled.`)),
    act: () => change(),
  });
}

function askToDeleteTask(task, change) {
  ask({
    ...aboutTask(task), title: "Delete this task?", confirm: "Delete", isDanger: true, isPossible: hasEnded, next: link(["tasks"]),
    content: ({ status }) => h("p", {}, "Its payload, its result and its error are lost. This cannot be undone.",
      status === "failed" && " If it has a dead letter, that stays, with a copy of the payload."),
    act: () => change(),
  });
}
