// Schedules: the times at which tasks are enqueued.

/* global addConcern, addPage, ask, askAboutBusy, badge, call, callExactly, callOf, card, changeButton, choice, empty */
/* global facts, filters, h, json, link, moreCases, namesOf, openLink, PAGE, pager, preview, queueLink, quickButton */
/* global readList, readQueues, table, taskLink, time, words */

addPage({
  path: "schedules", group: "Work", name: "Schedules", icon: "M8 14A6 6 0 1 0 8 2a6 6 0 0 0 0 12ZM8 4.8V8l2.2 1.4",
  load: ([id], { after, queue }) => (id === undefined
    ? readSchedules({ queue, limit: PAGE, starting_after: after })
    : readSchedule(id).then(async (schedule) => (await withProblems([schedule]))[0])),
  head: (schedule, [id]) => id !== undefined && {
    above: h("a", { href: link(["schedules"]) }, "Schedules"), title: schedule.name, beside: scheduleBadge(schedule), actions: scheduleActions(schedule),
  },
  show: (data, [id], query) => (id === undefined ? showSchedules(data, query) : showSchedule(data)),
});

const readSchedule = (id) => callExactly("GET /v1/schedules/{name}", { id });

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
    query.queue && queueFilter(query.queue),
    h("div", { "data-key": "schedules" }, data.length === 0
      ? empty(query.queue || query.after ? "No schedule matches." : "No schedules yet.", "A schedule enqueues a task at certain times.")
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

/** A token with scopes lists the schedules of one queue at a time. */
function queueFilter(queue) {
  const choose = (asked) => (location.hash = link(["schedules"], asked));
  return filters(choose, choice("Queue", "queue", [...new Set(["", ...namesOf("queues"), queue])].map((name) => [name, name || "Any"]), queue));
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

function scheduleActions(schedule) {
  const { name: id, paused, next_run_at: next } = schedule;
  const target = (route) => ({ route, id, scope: schedule.task.queue });
  return [
    changeButton("Run now", target("POST /v1/schedules/{name}/trigger"), (change) => askToTrigger(schedule, change), { style: "main" }),
    paused && quickButton("Resume", target("POST /v1/schedules/{name}/resume"), `${id} is resumed.`),
    next !== undefined && quickButton("Pause", target("POST /v1/schedules/{name}/pause"), `${id} is paused.`),
    changeButton("Delete", target("DELETE /v1/schedules/{name}"), (change) => askToDeleteSchedule(schedule, change)),
  ];
}

/** The version of a schedule also changes at each of its times, so its dialogs compare this. */
const planOf = ({ created_at, cron, timezone, every, at, task }) => [created_at, cron, timezone, every, at, task];

function planFacts(schedule) {
  const { name, text } = callOf(schedule.task.payload);
  return facts([
    ["When", timingOf(schedule)],
    ["Task", preview(name === null ? text : `${name}(${text})`)],
    ["Queue", schedule.task.queue],
    ["Last run", time(schedule.last_run_at, true)],
  ]);
}

function askToTrigger(schedule, change) {
  askAboutBusy({
    title: `Run ${schedule.name} now?`, confirm: "Run",
    seen: schedule, read: () => readSchedule(schedule.name), factsOf: (seen) => [planOf(seen), seen.last_task_id],
    content: (seen) => [planFacts(seen), h("p", {}, "Its task is enqueued once more. The regular times stay.")],
    act: () => change(),
  });
}

function askToDeleteSchedule(schedule, change) {
  ask({
    title: `Delete ${schedule.name}?`, confirm: "Delete", isDanger: true, next: link(["schedules"]),
    seen: schedule, read: () => readSchedule(schedule.name), factsOf: planOf,
    content: (seen) => [planFacts(seen), h("p", {}, "It enqueues no more tasks. A worker that declares this schedule creates it again when it starts.")],
    act: () => change(),
  });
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
