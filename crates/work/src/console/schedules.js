// Schedules: the times at which tasks are enqueued.

/* global act, addPage, ask, badge, button, callExactly, callOf, card, change, empty, facts, h, json, link, PAGE */
/* global pager, queueLink, table, taskLink, time, words */

addPage({
  path: "schedules", group: "Work", name: "Schedules", icon: "M8 14A6 6 0 1 0 8 2a6 6 0 0 0 0 12ZM8 4.8V8l2.2 1.4",
  load: ([id], { after }) => (id === undefined
    ? callExactly("GET /v1/schedules", { query: { limit: PAGE, starting_after: after } })
    : callExactly("GET /v1/schedules/{name}", { id })),
  head: (schedule, [id]) => id !== undefined && {
    above: h("a", { href: link(["schedules"]) }, "Schedules"), title: schedule.name, beside: scheduleBadge(schedule), actions: scheduleActions(schedule),
  },
  show: (data, [id], query) => (id === undefined ? showSchedules(data, query) : showSchedule(data)),
});

const scheduleBadge = ({ paused, next_run_at: next }) => (paused ? badge("Paused", "warn") : next ? badge("Active", "good") : badge("Ended"));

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
