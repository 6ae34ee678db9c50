// Workers: the programs that have asked for tasks, workflows or actors lately, and the work that one of them runs.

/* global addPage, attempt, call, card, coversAll, duration, empty, h, isLimited, link, may, partNotice, queueLink */
/* global readKinds, readList, readQueues, RUN_TYPES, runLink, sentences, table, taskTable, time, waited, words */
/* exported workerLink, workerTable */

const NAMELESS = "Workers without a name";

addPage({
  path: "workers", group: "Work", name: "Workers", icon: "M5 4h6a1 1 0 0 1 1 1v6a1 1 0 0 1-1 1H5a1 1 0 0 1-1-1V5a1 1 0 0 1 1-1ZM6.5 2v2M9.5 2v2M6.5 12v2M9.5 12v2M2 6.5h2M2 9.5h2M12 6.5h2M12 9.5h2",
  load: async ([name]) => {
    const [queues, ofRuns] = await Promise.all([readQueues(), attempt(readRunWorkers())]);
    const workers = workersOf(queues.data, ofRuns.value?.data ?? []);
    const gaps = { hasMoreQueues: queues.has_more, hasMoreWorkers: ofRuns.value?.has_more, error: ofRuns.error };
    if (name === undefined) return { workers, gaps };
    const worker = workers.find((one) => one.name === name);
    return { worker, gaps, ...worker && await readRunning(worker) };
  },
  head: ({ worker }, [name]) => name !== undefined && {
    above: h("a", { href: link(["workers"]) }, "Workers"), title: name || NAMELESS,
    below: worker && [
      worker.queues.length > 0 && ["Queues: ", queueLinks(worker), " · "],
      worker.kinds.length > 0 && `Workflows and actors: ${kindNames(worker)} · `,
      `${worker.running.toLocaleString()} running · Last seen ${lastSeen(worker)}`,
    ],
  },
  show: (data, [name]) => [showGaps(data.gaps), name === undefined ? showWorkers(data) : showWorker(data, name)],
});

/** The workers of each kind that the token covers. */
async function readRunWorkers() {
  // There are no runs in a program that has its own entity type `run`.
  const read = (kind) => call("GET /v1/runs/workers", { query: { kind } })
    .catch((error) => (error.code === "route-not-found" ? { data: [] } : Promise.reject(error)));
  if (!isLimited() || (coversAll("workflows") && coversAll("actors"))) return read();
  const kinds = joinLists(await Promise.all(Object.keys(RUN_TYPES).map(readKinds)));
  const workers = await Promise.all([...new Set(kinds.data.map((one) => one.kind))].map(read));
  return joinLists([...workers, { data: [], has_more: kinds.has_more }]);
}

const joinLists = (lists) => ({ data: lists.flatMap((list) => list.data), has_more: lists.some((list) => list.has_more) });

/** Each worker once, with all its queues and kinds. */
function workersOf(queues, ofRuns) {
  const ofQueues = queues.flatMap((queue) => queue.workers.map((worker) => ({ ...worker, queue: queue.name })));
  const workers = [...Map.groupBy([...ofQueues, ...ofRuns], (one) => one.name)].map(([name, entries]) => ({
    name,
    last_seen: entries.map((one) => one.last_seen).sort().at(-1),
    running: entries.reduce((sum, one) => sum + one.running, 0),
    queues: entries.filter((one) => one.queue !== undefined),
    kinds: entries.filter((one) => one.kind !== undefined),
  }));
  return workers.sort((a, b) => a.name.localeCompare(b.name));
}

/** The tasks and the runs that a worker has leased. Workflows and actors may share the name of a kind. */
async function readRunning({ name, queues, kinds }) {
  const isBusy = (one) => one.running > 0;
  const read = (route, filter) => readList(route, { query: { ...filter, status: "running" }, isExact: true }, { keep: (one) => one.worker === name });
  const readOfKinds = (route) => kinds.filter((one) => isBusy(one) && may(route, one.kind)).map(({ kind }) => read(route, { kind }));
  const tasks = queues.filter(isBusy).map(({ queue }) => read("GET /v1/tasks", { queue }));
  const lists = await Promise.all([tasks, readOfKinds("GET /v1/workflows"), readOfKinds("GET /v1/actors")].map((reads) => Promise.all(reads).then(joinLists)));
  const typed = (type, list) => list.data.map((run) => ({ ...run, type }));
  return { tasks: lists[0].data, runs: [...typed("workflow", lists[1]), ...typed("actor", lists[2])], hasMore: joinLists(lists).has_more };
}

const showGaps = ({ hasMoreQueues, hasMoreWorkers, error }) => [
  hasMoreQueues && partNotice("queues"),
  hasMoreWorkers && partNotice("workers"),
  error && h("p", { class: "notice warn", "data-key": "gap" }, sentences("The workers of workflows and actors are missing here.", error.message)),
];

const showWorkers = ({ workers }) => (workers.length === 0 ? empty("No workers.", "A worker appears when it asks for work.") : workerTable(workers, "linked"));

function showWorker({ worker, tasks, runs, hasMore }, name) {
  const ended = (status) => h("a", { href: link(["tasks"], { worker: name, status }) }, status);
  return [
    hasMore && partNotice("running tasks, workflows or actors"),
    worker === undefined && empty("This worker has not asked for work lately."),
    worker?.queues.length > 0 && card("Running tasks", tasks.length === 0 ? empty("It runs no task.") : taskTable(tasks)),
    worker?.kinds.length > 0 && card("Running workflows and actors", runs.length === 0 ? empty("It runs no workflow or actor.") : runTable(runs)),
    name !== "" && h("p", { "data-key": "ended" }, "Its tasks that have ", ended("succeeded"), " or ", ended("failed")),
  ];
}

const runTable = (runs) => table("Running workflows and actors", runs, (run) => run.id, [
  ["Run", (run) => runLink(run.type, run), "lead"],
  ["Type", (run) => words(run.type)],
  ["Last change", (run) => time(run.updated_at, true), "number end"],
], "linked");

const workerLink = (name) => h("a", { href: link(["workers", name]) }, name || NAMELESS);
const queueLinks = ({ queues }) => queues.map(({ queue }, at) => [at > 0 && ", ", queueLink(queue)]);
const kindNames = ({ kinds }) => kinds.map(({ kind }) => kind).join(", ");
const lastSeen = (worker) => `${duration(waited(worker.last_seen))} ago`;

function workerTable(workers, style = "") {
  return table("Workers", workers, (worker) => worker.name, [
    ["Worker", (worker) => workerLink(worker.name), "lead"],
    workers.some((worker) => worker.queues?.length > 0) && ["Queues", queueLinks, "wide"],
    workers.some((worker) => worker.kinds?.length > 0) && ["Workflows and actors", kindNames, "wide"],
    ["Running", (worker) => worker.running.toLocaleString(), "number labelled"],
    ["Last seen", lastSeen, "number labelled"],
  ].filter(Boolean), style);
}
