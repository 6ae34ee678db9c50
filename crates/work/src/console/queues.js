// Queues: their counts, workers and settings, and the queues that need a person.

/* global addChart, addConcern, addPage, attempt, badge, call, card, count, duration, empty, facts, figure, h */
/* global hasRequester, link, moreCases, openLink, pager, queueActions, readList, readQueues, showChart, table, waited */
/* global words, workerTable */
/* exported leftOut, LIMITS, readQueue, readQueueWithFailures */

const QUEUE_PAGE = 100;
const COUNTED = ["scheduled", "queued", "running", "failed"];
/** Time after which a queue without workers needs attention, in seconds. */
const UNSERVED_SECONDS = 60;
/** Maximum number of failed tasks that are read to find those that can be retried. */
const FAILURES_READ_MAX = 1000;
const RATE_UNITS = [["minute", 60], ["hour", 3600], ["day", 86_400]];
/** The limits that the dialog changes: name, label, and the input's properties. */
const LIMITS = [
  ["concurrency", "Tasks at once", { min: 1, max: 100000 }],
  ["concurrency_per_key", "Tasks at once per key", { min: 1, max: 100000 }],
  ["rate_per_second", "Tasks per second", { min: 0.000001, max: 1000000, step: "any" }],
];

const series = (name, event) => ({ name, counter: (metric, labels) => metric === "quorate_queue_tasks_total" && labels.event === event });
const RATES = [
  { title: "New tasks per second, on this node", series: [series("Enqueued", "enqueued")] },
  { title: "Attempts per second, on this node", series: [series("Succeeded", "completed"), series("Failed", "failed")] },
].map((chart) => ({ ...chart, page: "queues", shown: figure, least: 1 }));
RATES.forEach(addChart);

addPage({
  path: "queues", group: "Work", name: "Queues", icon: "M2.5 4h11M2.5 8h11M2.5 12h6.5", every_ms: 2000,
  load: ([id], { after }, before) => (id === undefined
    ? call("GET /v1/queues", { query: { limit: QUEUE_PAGE, starting_after: after } })
    : readQueueWithFailures(id, before)),
  head: (queue, [id]) => id !== undefined && {
    above: h("a", { href: link(["queues"]) }, "Queues"), title: queue.name, beside: queueBadge(queue), actions: queueActions(queue),
    below: queue.oldest_queued_at && `The oldest queued task has waited for ${oldestOf(queue)}.`,
  },
  show: (data, [id], query) => (id === undefined ? showQueues(data, query) : showQueue(data)),
});

const isUnserved = ({ paused, counts, workers }) => !paused && counts.queued > 0 && workers.length === 0;
const oldestOf = ({ oldest_queued_at: at }) => (at ? duration(waited(at)) : "–");

function queueBadge(queue) {
  if (queue.purging) return badge("Purging", "warn");
  if (queue.retrying_failed) return badge("Retrying failed tasks", "accent");
  if (queue.paused) return badge("Paused", "warn");
  if (queue.handed_back > 0) return badge("Unknown tasks", "warn");
  if (isUnserved(queue)) return badge("No worker", "bad");
  return queue.counts.queued + queue.counts.running > 0 ? badge("Active", "good") : badge("Idle");
}

function countLink({ name, counts }, status) {
  if (counts[status] === 0) return "0";
  return h("a", { href: link(["tasks"], { queue: name, status }), class: status === "failed" ? "bad" : null }, counts[status].toLocaleString());
}

function showQueues({ data, has_more }, query) {
  if (data.length === 0 && !query.after) return empty("No queues yet.", "A queue appears with its first task.");
  return [
    table("Queues", data, (queue) => queue.name, [
      ["Queue", (queue) => h("a", { href: link(["queues", queue.name]) }, queue.name)],
      ["State", queueBadge],
      ...COUNTED.map((status) => [words(status), (queue) => countLink(queue, status), "number labelled"]),
      ["Longest wait", oldestOf, "number labelled"],
      ["Workers", (queue) => queue.workers.length.toLocaleString(), "number labelled"],
    ], "linked"),
    (has_more || query.after) && pager("queues", query, has_more && data.at(-1).name, ["First queues", "More queues"]),
    h("div", { class: "charts", "data-key": "charts" }, RATES.map(showChart)),
  ];
}

// ---- one queue

const readQueue = (id) => call("GET /v1/queues/{queue}", { id });

/** Adds `failures`, which counts the failed tasks by what a retry does with them. They are read again if their number changes. */
async function readQueueWithFailures(id, before) {
  const queue = await readQueue(id);
  if (before?.counts.failed === queue.counts.failed) return { ...queue, failures: before.failures };
  const { data, has_more } = queue.counts.failed === 0 ? { data: [], has_more: false } : await readFailedTasks(id);
  const retried = data.filter((task) => !hasRequester(task));
  const failures = {
    retried: retried.length, left: data.length - retried.length, hasUniqueKeys: retried.some((task) => task.unique_key), isPartial: has_more,
  };
  return { ...queue, failures };
}

/** A list needs all shards, and the queue only its own. So the page goes on without the list. */
async function readFailedTasks(queue) {
  const { value } = await attempt(readList("GET /v1/tasks", { query: { queue, status: "failed" } }, { most: FAILURES_READ_MAX }));
  return value ?? { data: [], has_more: true };
}

/** A rate below one also gets the shortest unit of time that has a whole task. */
function limitText(limit) {
  if (limit === null || limit === undefined) return "No limit";
  const shown = (number) => number.toLocaleString(undefined, { maximumSignificantDigits: number >= 1 ? 7 : 3 });
  if (limit >= 1) return shown(limit);
  const per = ([, seconds]) => Number((limit * seconds).toPrecision(3));
  const unit = RATE_UNITS.find((one) => per(one) >= 1) ?? RATE_UNITS.at(-1);
  return `${shown(limit)} (${shown(per(unit))} per ${unit[0]})`;
}

const handedBack = ({ handed_back: tasks, handed_back_reason: reason }) =>
  `Workers have handed back ${count(tasks, "task")} that they do not know${reason ? `: ${reason}` : "."}`;

const leftOut = ({ left, isPartial }) =>
  `${isPartial ? "At least " : ""}${count(left, "failed task")} cannot be retried here, because a workflow, an actor or a job handles the failure.`;

function showQueue(queue) {
  const { name, workers, lease, retry, retention } = queue;
  return [
    queue.handed_back > 0 && h("p", { class: "notice warn", "data-key": "handed back" }, handedBack(queue)),
    queue.failures.left > 0 && h("p", { class: "notice", "data-key": "failures" }, leftOut(queue.failures), " Open ",
      h("a", { href: link(["tasks"], { queue: name, status: "failed" }) }, "a failed task"), " for the link."),
    card("Tasks", facts(COUNTED.map((status) => [words(status), countLink(queue, status)]))),
    card("Workers", workers.length === 0 ? empty("No worker has asked for tasks lately.") : workerTable(workers)),
    card("Settings", facts([
      ...LIMITS.map(([key, label]) => [label, limitText(queue[key])]),
      ["Lease", lease ?? "1m (default)"],
      ["Attempts", retry.attempts_max ?? "10 (default)"],
      ["Ended tasks are kept for", retention ?? "24h (default)"],
    ])),
    h("p", { "data-key": "tasks" }, h("a", { href: link(["tasks"], { queue: name }) }, "All tasks of this queue")),
  ];
}

// Failed tasks are among the dead letters.
addConcern({
  name: "Queues", none: "No task waits for a missing worker.",
  load: async () => {
    const queues = await readQueues();
    return [...queues.data.flatMap(queueCases), ...moreCases(queues, "queues", link(["queues"]))];
  },
});

function queueCases(queue) {
  const { name, counts, oldest_queued_at: since } = queue;
  const one = (kind, why, at) => ({ key: `${kind} ${name}`, what: `Queue ${name}`, why, since: at, actions: openLink("queues", name) });
  return [
    isUnserved(queue) && waited(since) > UNSERVED_SECONDS && one("unserved", `No worker asks for its ${count(counts.queued, "task")}.`, since),
    queue.handed_back > 0 && one("unknown", handedBack(queue), null),
  ].filter(Boolean);
}
