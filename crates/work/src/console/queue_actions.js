// The buttons of a queue, and their dialogs.

/* global ask, askAboutBusy, changeButton, count, field, h, leftOut, LIMITS, notify, readQueue, readQueueWithFailures */
/* global sentences */
/* exported queueActions */

const waitingOf = ({ counts }) => counts.scheduled + counts.queued;
const canRetry = ({ failures }) => failures.retried > 0 || failures.isPartial;

function queueActions(queue) {
  const { name: id } = queue;
  const settings = { route: "PUT /v1/queues/{queue}", id };
  return [
    canRetry(queue) && changeButton("Retry failed", { route: "POST /v1/queues/{queue}/retry-failed", id }, (change) => askToRetry(queue, change), { style: "main" }),
    changeButton(queue.paused ? "Resume" : "Pause", settings, (change) => askToPauseOrResume(queue, change)),
    changeButton("Set limits", settings, (change) => askForLimits(queue, change)),
    waitingOf(queue) > 0 && changeButton("Purge", { route: "POST /v1/queues/{queue}/purge", id }, (change) => askToPurge(queue, change)),
  ];
}

function askToRetry(queue, change) {
  askAboutBusy({
    title: ({ name, failures }) => `Retry ${failures.isPartial ? "the failed tasks" : count(failures.retried, "failed task")} of ${name}?`, confirm: "Retry",
    seen: queue, read: () => readQueueWithFailures(queue.name), versionOf: null, factsOf: (seen) => seen.failures.retried, isPossible: canRetry,
    content: ({ failures }) => h("p", {}, sentences(
      "Each gets all its attempts again, as does any task that fails before you confirm.",
      failures.left > 0 && leftOut(failures),
      failures.hasUniqueKeys && "A task stays failed if another one has its unique key.")),
    act: () => change().then(() => notify("The failed tasks are being queued again.")),
  });
}

function askToPurge(queue, change) {
  askAboutBusy({
    title: (seen) => `Purge ${count(waitingOf(seen), "waiting task")} of ${seen.name}?`, confirm: "Purge", isDanger: true,
    seen: queue, read: () => readQueue(queue.name), versionOf: null, factsOf: waitingOf, isPossible: (seen) => waitingOf(seen) > 0,
    content: h("p", {}, "All tasks that are scheduled or queued when you confirm are cancelled. Running tasks go on. This cannot be undone."),
    act: () => change().then(() => notify("The waiting tasks are being cancelled.")),
  });
}

function askToPauseOrResume(queue, change) {
  const { name, paused } = queue;
  const verb = paused ? "Resume" : "Pause";
  ask({
    title: `${verb} ${name}?`, confirm: verb,
    seen: queue, read: () => readQueue(name), isPossible: (seen) => seen.paused === paused,
    content: h("p", {}, paused ? "Workers get its tasks again." : "Workers get no more of its tasks. Running tasks go on, and new ones wait.",
      ` The same holds for any workflows and actors of the kind ${name}.`),
    act: (_, { seen }) => change(withSettings(seen, { paused: !paused })),
  });
}

function askForLimits(queue, change) {
  const limitOf = ([key, text]) => [key, text === "" ? null : Number(text)];
  ask({
    title: `Limits of ${queue.name}`, confirm: "Save",
    seen: queue, read: () => readQueue(queue.name),
    content: (seen) => [
      h("p", {}, "They hold for all workers together. A deploy that changes the rate in the code replaces the rate that you set here."),
      LIMITS.map(([key, label, props]) => field(label, key, { type: "number", value: seen[key], placeholder: "No limit", ...props })),
    ],
    act: (_, { seen, edits }) => change(withSettings(seen, Object.fromEntries(Object.entries(edits).map(limitOf)))),
  });
}

/** The request for `changes`. `PUT` replaces all settings, so it repeats the others. Version 0 means that there are none. */
function withSettings(queue, changes) {
  const names = ["paused", "lease", "retry", "retention", ...LIMITS.map(([key]) => key)];
  const body = { ...Object.fromEntries(names.map((name) => [name, queue[name]])), ...changes };
  return { body, headers: queue.version === 0 ? { "if-none-match": "*" } : {} };
}
