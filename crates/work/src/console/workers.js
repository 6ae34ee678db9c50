// Workers: the programs that have asked a queue for tasks lately, and the tasks that one of them runs.

/* global addPage, card, count, duration, empty, h, link, partNotice, queueLink, readList, readQueues, table, taskTable */
/* global waited */
/* exported workerLink, workerTable */

const NAMELESS = "Workers without a name";

addPage({
  path: "workers", group: "Work", name: "Workers", icon: "M5 4h6a1 1 0 0 1 1 1v6a1 1 0 0 1-1 1H5a1 1 0 0 1-1-1V5a1 1 0 0 1 1-1ZM6.5 2v2M9.5 2v2M6.5 12v2M9.5 12v2M2 6.5h2M2 9.5h2M12 6.5h2M12 9.5h2",
  load: async ([name]) => {
    const { data: queues, has_more: hasMoreQueues } = await readQueues();
    const workers = workersOf(queues);
    if (name === undefined) return { workers, hasMoreQueues };
    const worker = workers.find((one) => one.name === name);
    const running = await Promise.all((worker?.queues ?? []).map((queue) => runningOn(name, queue)));
    return { worker, hasMoreQueues, tasks: running.flatMap((list) => list.data), hasMoreTasks: running.some((list) => list.has_more) };
  },
  head: ({ worker }, [name]) => name !== undefined && {
    above: h("a", { href: link(["workers"]) }, "Workers"), title: name || NAMELESS,
    below: worker && ["Queues: ", queueLinks(worker), ` · ${count(worker.running, "task")} running · Last seen ${lastSeen(worker)}`],
  },
  show: (data, [name]) => [data.hasMoreQueues && partNotice("queues"), name === undefined ? showWorkers(data) : showWorker(data, name)],
});

const showWorkers = ({ workers }) => (workers.length === 0 ? empty("No workers.", "A worker appears when it asks a queue for tasks.") : workerTable(workers, "linked"));

function showWorker({ worker, tasks, hasMoreTasks }, name) {
  const ended = (status) => h("a", { href: link(["tasks"], { find: name, status }) }, status);
  return [
    hasMoreTasks && partNotice("running tasks"),
    worker === undefined ? empty("This worker has not asked for tasks lately.")
      : card("Running tasks", tasks.length === 0 ? empty("It runs no task.") : taskTable(tasks)),
    name !== "" && h("p", { "data-key": "ended" }, "Its tasks that have ", ended("succeeded"), " or ", ended("failed")),
  ];
}

/** Each worker once, with all its queues. */
function workersOf(queues) {
  const workers = new Map();
  for (const queue of queues) {
    for (const { name, last_seen, running } of queue.workers) {
      const known = workers.get(name) ?? { name, last_seen, running: 0, queues: [] };
      const latest = last_seen > known.last_seen ? last_seen : known.last_seen;
      workers.set(name, { name, last_seen: latest, running: known.running + running, queues: [...known.queues, queue.name] });
    }
  }
  return [...workers.values()].sort((a, b) => a.name.localeCompare(b.name));
}

const runningOn = (worker, queue) =>
  readList("GET /v1/tasks", { query: { queue, status: "running" }, isExact: true }, { keep: (task) => task.worker === worker });

const workerLink = (name) => h("a", { href: link(["workers", name]) }, name || NAMELESS);
const queueLinks = ({ queues }) => queues.map((name, at) => [at > 0 && ", ", queueLink(name)]);
const lastSeen = (worker) => `${duration(waited(worker.last_seen))} ago`;

function workerTable(workers, style = "") {
  return table("Workers", workers, (worker) => worker.name, [
    ["Worker", (worker) => workerLink(worker.name), "lead"],
    workers[0].queues && ["Queues", queueLinks, "wide"],
    ["Running", (worker) => worker.running.toLocaleString(), "number labelled"],
    ["Last seen", lastSeen, "number labelled"],
  ].filter(Boolean), style);
}
