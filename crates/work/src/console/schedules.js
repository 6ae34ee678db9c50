// Schedules: the times at which tasks are enqueued.

/* global act, addConcern, addPage, ask, badge, button, call, callExactly, callOf, card, change, empty, facts, h, json */
/* global link, moreCases, openLink, PAGE, pager, queueLink, readList, readQueues, table, taskLink, time, words */

addPage({
  path: "schedules", group: "Work", name: "Schedules", icon: "M8 14A6 6 0 1 0 8 2a6 6 0 0 0 0 12ZM8 4.8V8l2.2 1.4",
  load: ([id], { after }) => (id === undefined
    ? readSchedules({ limit: PAGE, starting_after: after })
    : callExactly("GET /v1/schedules/{name}", { id }).then(async (schedule) => (await withProblems([schedule]))[0])),
  head: (schedule, [id]) => id !== undefined && {
    above: h("a", { href: link(["schedules"]) }, "Schedules"), title: schedule.name, beside: scheduleBadge(schedule), actions: scheduleActions(schedule),
  },
  show: (data, [id], query) => (id === undefined ? showSchedules(data, query) : showSchedule(data)),
});

async function readSchedules(query) {
  const page = await callExactly("GET /v1/schedules", { query });
  return { ...page, data: await withProblems(page.data) };
}

/** Adds a `problem` to each schedule that fills a queue with tasks which no worker runs. `quorate status` has the same rules. */
async function withProblems(schedules) {
  const hasRun = (schedule) => schedule.next_run_at && schedule.last_task_id;
  // The schedules are also shown while the queues cannot be read.
  const queues = schedules.some(hasRun) ? await readQueues().then(({ data }) => data, () => []) : [];
  return Promise.all(schedules.map(async (schedule) => {
    const queue = hasRun(schedule) && queues.find(({ name }) => name === schedule.task.queue);
    const why = queue && await whyNotRun(schedule, queue);
    const problem = why && `It fills the queue ${queue.name}, but ${why}. If it was removed from the code, delete it.`;
    return { ...schedule, problem };
  }));
}

async function whyNotRun(schedule, { paused, counts, workers, oldest_queued_at: since, handed_back, handed_back_reason: reason }) {
  // A worker that has stopped stays in the list for a minute. It counts only until a second task waits.
  const isGone = (worker) => counts.queued > 1 && worker.running === 0 && worker.last_seen < since;
  const isIdle = !paused && since && workers.every(isGone);
  const task = (isIdle || handed_back > 0) && await call("GET /v1/tasks/{id}", { id: schedule.last_task_id }).catch(() => null);
  if (!task) return null;
  if (task.handed_back || reason?.includes(`\`${callOf(schedule.task.payload).name}\``)) return "the workers do not know its task";
  return isIdle && task.status === "queued" ? "no worker asks for its tasks" : null;
}

function scheduleBadge({ paused, problem, next_run_at: next }) {
  if (problem) return badge("Not run", "bad");
  return paused ? badge("Paused", "warn") : next ? badge("Active", "good") : badge("Ended");
}

function timingOf({ cron, timezone, every, at }) {
  if (cron !== undefined) return [h("span", { class: "code" }, cron), h("small", {}, timezone)];
  return every === undefined ? ["Once, ", time(at)] : `Every ${every}`;
}

function showSchedules({ data, has_more }, query) {
  const taskOf = ({ task }) => {
    const { name, text } = callOf(task.payload);
    return [h("span", { class: "line" }, name ?? text), h("small", { class: "line" }, `Queue ${task.queue}`)];
  };
  return [
    h("div", { "data-key": "schedules" }, data.length === 0
      ? empty("No schedules yet.", "A schedule enqueues a task at certain times.")
      : table("Schedules", data, (schedule) => schedule.name, [
        ["Schedule", (schedule) => h("a", { href: link(["schedules", schedule.name]) }, schedule.name)],
        ["State", scheduleBadge],
        ["When", timingOf, "short"],
        ["Task", taskOf, "medium"],
        ["Last run", (schedule) => time(schedule.last_run_at, true), "number labelled"],
        ["Next run", (schedule) => time(schedule.next_run_at, true), "number labelled"],
      ], "linked")),
    pager("schedules", query, has_more && data.at(-1).name, ["First schedules", "More schedules"]),
  ];
}

function showSchedule(schedule) {
  return [
    schedule.problem && h("p", { class: "notice warn", "data-key": "problem" }, schedule.problem),
    card("Details", facts([
      ["When", timingOf(schedule)],
      ["Queue", queueLink(schedule.task.queue)],
      ["Missed times", words(schedule.missed)],
      ["Next run", time(schedule.next_run_at, true)],
      ["Last run", time(schedule.last_run_at, true)],
      schedule.last_task_id && ["Last task", taskLink(schedule.last_task_id)],
    ])),
    card("Payload", json(schedule.task.payload)),
  ];
}

function scheduleActions({ name: id, paused }) {
  const run = () => ask({
    title: `Run ${id} now?`, confirm: "Run",
    content: h("p", {}, "Its task is enqueued once more. The regular times stay."),
    act: () => change("POST /v1/schedules/{name}/trigger", { id }),
  });
  const remove = () => ask({
    title: `Delete ${id}?`, confirm: "Delete", isDanger: true,
    content: h("p", {}, "It enqueues no more tasks. A worker that declares this schedule creates it again when it starts."),
    act: async () => {
      await change("DELETE /v1/schedules/{name}", { id });
      location.hash = link(["schedules"]);
    },
  });
  return [
    button("Run now", run, { style: "main" }),
    paused ? button("Resume", () => act("POST /v1/schedules/{name}/resume", id, `${id} is resumed.`))
      : button("Pause", () => act("POST /v1/schedules/{name}/pause", id, `${id} is paused.`)),
    button("Delete", remove),
  ];
}

addConcern({
  name: "Schedules", none: "No schedule fills a queue in vain.",
  load: async () => {
    const schedules = await readList("GET /v1/schedules", {}, { key: "name" });
    const cases = (await withProblems(schedules.data)).filter(({ problem }) => problem).map(({ name, problem }) => (
      { key: `schedule ${name}`, what: `Schedule ${name}`, why: problem, since: null, actions: openLink("schedules", name) }));
    return [...cases, ...moreCases(schedules, "schedules", link(["schedules"]))];
  },
});
