// Queues: their counts, workers and settings, and the queues that need a person.

/* global addChart, addConcern, addPage, ask, badge, button, call, card, change, count, duration, empty, facts */
/* global field, figure, h, link, moreCases, notify, openLink, pager, readQueues, showChart, table, waited, words, workerTable */

const QUEUE_PAGE = 100;
const COUNTED = ["scheduled", "queued", "running", "failed"];
/** Time after which a queue without workers needs attention, in seconds. */
const UNSERVED_SECONDS = 60;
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
  load: ([id], { after }) => (id === undefined ? call("GET /v1/queues", { query: { limit: QUEUE_PAGE, starting_after: after } }) : readQueue(id)),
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

function readQueue(id) {
  return call("GET /v1/queues/{queue}", { id });
}

const handedBack = ({ handed_back: tasks, handed_back_reason: reason }) =>
  `Workers have handed back ${count(tasks, "task")} that they do not know${reason ? `: ${reason}` : "."}`;

function showQueue(queue) {
  const { name, workers, lease, retry, retention } = queue;
  return [
    queue.handed_back > 0 && h("p", { class: "notice warn", "data-key": "handed back" }, handedBack(queue)),
    card("Tasks", facts(COUNTED.map((status) => [words(status), countLink(queue, status)]))),
    card("Workers", workers.length === 0 ? empty("No worker has asked for tasks lately.") : workerTable(workers)),
    card("Settings", facts([
      ...LIMITS.map(([key, label]) => [label, queue[key]?.toLocaleString() ?? "No limit"]),
      ["Lease", lease ?? "1m (default)"],
      ["Attempts", retry.attempts_max ?? "10 (default)"],
      ["Ended tasks are kept for", retention ?? "24h (default)"],
    ])),
    h("p", { "data-key": "tasks" }, h("a", { href: link(["tasks"], { queue: name }) }, "All tasks of this queue")),
  ];
}

function queueActions(queue) {
  const { name: id, counts, paused } = queue;
  const waiting = counts.scheduled + counts.queued;
  const retryFailed = () => ask({
    title: `Retry ${count(counts.failed, "failed task")}?`, confirm: "Retry",
    content: h("p", {}, `All failed tasks of ${id} run again.`),
    act: () => change("POST /v1/queues/{queue}/retry-failed", { id }).then(() => notify("The failed tasks are being queued again.")),
  });
  const purge = () => ask({
    title: `Purge ${count(waiting, "waiting task")}?`, confirm: "Purge", isDanger: true,
    content: h("p", {}, `The scheduled and queued tasks of ${id} are cancelled. Running tasks go on. This cannot be undone.`),
    act: () => change("POST /v1/queues/{queue}/purge", { id }).then(() => notify("The queue is being purged.")),
  });
  const toggle = () => ask({
    title: paused ? `Resume ${id}?` : `Pause ${id}?`, confirm: paused ? "Resume" : "Pause",
    content: h("p", {}, paused ? "Workers get its tasks again." : "Workers get no more of its tasks. Running tasks go on, and new ones wait."),
    act: () => configure(id, { paused: !paused }),
  });
  return [
    counts.failed > 0 && button("Retry failed", retryFailed, { style: "main" }),
    button(paused ? "Resume" : "Pause", toggle),
    button("Set limits", () => askForLimits(queue)),
    waiting > 0 && button("Purge", purge),
  ];
}

function askForLimits(queue) {
  const limitOf = (text) => (text === "" ? null : Number(text));
  ask({
    title: `Limits of ${queue.name}`, confirm: "Save",
    content: [
      h("p", {}, "They hold for all workers together."),
      LIMITS.map(([key, label, props]) => field(label, key, { type: "number", value: queue[key], placeholder: "No limit", ...props })),
    ],
    act: (form) => configure(queue.name, Object.fromEntries(LIMITS.map(([key]) => [key, limitOf(form.get(key))]))),
  });
}

/** `PUT` replaces all settings, so it repeats the present ones, on condition that nobody has changed them. */
async function configure(id, changes) {
  const queue = await call("GET /v1/queues/{queue}", { id });
  const names = ["paused", "lease", "retry", "retention", ...LIMITS.map(([key]) => key)];
  const body = { ...Object.fromEntries(names.map((name) => [name, queue[name]])), ...changes };
  const headers = queue.version === 0 ? { "if-none-match": "*" } : { "if-match": `"${queue.version}"` };
  await change("PUT /v1/queues/{queue}", { id, body, headers });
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
