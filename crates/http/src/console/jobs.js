// For operators: the jobs that wait, and this node's handlers.

/* global addPage, attempt, badge, call, card, empty, h, LIST_MAX, parse, problem, table, time, words */

const QUEUE_COLUMNS = ["quorate_task_queue_depth", "quorate_tasks_running", "quorate_tasks_total", "quorate_task_retries_total"];

addPage({
  path: "jobs", group: "Operations", name: "Jobs",
  icon: "M2.4 4.4l1.2 1.2L6 3.2M2.4 11.2l1.2 1.2L6 10M8.6 4.6h5M8.6 11.4h5",
  load: async () => {
    const [tasks, metrics] = await Promise.all([attempt(call("GET /admin/v1/jobs", { query: { limit: LIST_MAX } })), call("GET /metrics")]);
    return { tasks, queues: queuesOf(parse(metrics)) };
  },
  show: ({ tasks, queues }) => [
    card("Not finished, in the whole cluster", tasks.error ? problem(tasks.error) : tasks.value.data.length === 0
      ? empty("No job is waiting or running.")
      : table("Jobs that are not finished", tasks.value.data, (task) => task.id, [
        ["Handler", (task) => [task.handler, h("small", {}, task.id)], "short"],
        ["Entity", (task) => [words(task.entity.entity_type), h("small", { class: "line" }, task.entity.id)], "wide"],
        ["State", (task) => badge(task.attempts > 0 ? `Failed ${task.attempts} of ${task.attempts_max}` : words(task.state), task.attempts > 0 ? "warn" : ""), "short"],
        ["Last error", (task) => task.last_error ?? "–", "wide"],
        ["Next attempt", (task) => time(task.next_attempt_at, true), "number labelled"],
      ]), tasks.value?.has_more && h("p", { class: "quiet" }, `These are the first ${LIST_MAX}.`)),
    card("Handlers of this node", queues.length === 0 ? empty("This node has not run a job yet.")
      : table("Handlers", queues, ([handler]) => handler, [
        ["Handler", ([handler]) => handler],
        ...["Waiting", "Running", "Attempts", "Retries"].map((name, at) => [name, ([, row]) => row[at].toLocaleString(), "number labelled"]),
      ])),
  ],
});

function queuesOf(metrics) {
  const handlers = new Map();
  for (const [name, labels, value] of metrics) {
    const column = QUEUE_COLUMNS.indexOf(name);
    if (column < 0) continue;
    const row = handlers.get(labels.handler) ?? [0, 0, 0, 0];
    row[column] += value;
    handlers.set(labels.handler, row);
  }
  return [...handlers].sort(([a], [b]) => a.localeCompare(b));
}
