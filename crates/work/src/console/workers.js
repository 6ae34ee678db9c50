// Workers: the programs that have asked a queue for tasks lately, and the tasks that one of them runs.

/* global addPage, callExactly, card, count, duration, empty, h, link, queueLink, readQueues, table, taskTable, waited */
/* exported workerLink, workerTable */

/** Maximum number of running tasks of one queue that are read to find those of a worker. */
const RUNNING_READ_MAX = 1000;
const NAMELESS = "Workers without a name";

addPage({
  path: "workers", group: "Work", name: "Workers", icon: "M5 4h6a1 1 0 0 1 1 1v6a1 1 0 0 1-1 1H5a1 1 0 0 1-1-1V5a1 1 0 0 1 1-1ZM6.5 2v2M9.5 2v2M6.5 12v2M9.5 12v2M2 6.5h2M2 9.5h2M12 6.5h2M12 9.5h2",
  load: async ([name]) => {
    const workers = workersOf((await readQueues()).data);
    if (name === undefined) return { workers };
    const worker = workers.find((one) => one.name === name);
    return { worker, tasks: (await Promise.all((worker?.queues ?? []).map((queue) => runningOn(name, queue)))).flat() };
  },
  head: ({ worker }, [name]) => name !== undefined && {
    above: h("a", { href: link(["workers"]) }, "Workers"), title: name || NAMELESS,
    below: worker && ["Queues: ", queueLinks(worker), ` · ${count(worker.running, "task")} running · Last seen ${lastSeen(worker)}`],
  },
  show: ({ workers, worker, tasks }, [name]) => {
    if (name === undefined) return workers.length === 0 ? empty("No workers.", "A worker appears when it asks a queue for tasks.") : workerTable(workers, "linked");
    const ended = (status) => h("a", { href: link(["tasks"], { find: name, status }) }, status);
    return [
      worker === undefined ? empty("This worker has not asked for tasks lately.")
        : card("Running tasks", tasks.length === 0 ? empty("It runs no task.") : taskTable(tasks)),
      name !== "" && h("p", { "data-key": "ended" }, "Its tasks that have ", ended("succeeded"), " or ", ended("failed")),
    ];
  },
});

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

async function runningOn(worker, queue) {
  const tasks = [];
  for (;;) {
    const page = await callExactly("GET /v1/tasks", { query: { queue, status: "running", limit: 100, starting_after: tasks.at(-1)?.id } });
    tasks.push(...page.data);
    if (!page.has_more || tasks.length >= RUNNING_READ_MAX) return tasks.filter((task) => task.worker === worker);
  }
}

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
