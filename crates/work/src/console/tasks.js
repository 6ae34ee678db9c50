// Tasks: their list, and one task with its arguments, its result and its error.

/* global act, addPage, ask, attempt, button, callExactly, callOf, card, change, choice, count, duration, empty, facts */
/* global field, filters, h, json, link, millis, PAGE, pager, queueLink, readQueues, showError, table, taskBadge, time */
/* global errorSummary, frame, partNotice, refresh, waited, words, workerLink */
/* exported hasEnded, preview, span, taskTable */

const TASK_STATUSES = ["scheduled", "queued", "running", "succeeded", "failed", "cancelled"];
/** The API filters only by queue and status, so a search reads tasks. It shows its progress after so many. */
const SEARCH_STEP = 1000;
/** Maximum number of characters of a value in a list. */
const PREVIEW_MAX = 200;

addPage({
  path: "tasks", group: "Work", name: "Tasks", icon: "M3.5 2.5h9a1 1 0 0 1 1 1v9a1 1 0 0 1-1 1h-9a1 1 0 0 1-1-1v-9a1 1 0 0 1 1-1ZM5.5 8.2l1.8 1.8 3.2-3.8",
  get every_ms() {
    return frame.data?.isSearching && frame.error === null ? 0 : undefined;
  },
  load: async ([id], query, before) => {
    if (id !== undefined) return callExactly("GET /v1/tasks/{id}", { id });
    // A long search does not begin again by itself.
    if (before?.isSearching) return { ...before, ...await searchTasks(query, before) };
    if (before?.searched > SEARCH_STEP) return before;
    const [found, queues] = await Promise.all([findTasks(query), attempt(readQueues())]);
    // The tasks are shown even if the queues cannot be listed.
    return { ...found, queues: queues.value?.data.map((queue) => queue.name) ?? [], hasMoreQueues: queues.value?.has_more };
  },
  head: (task, [id]) => id !== undefined && {
    above: h("a", { href: link(["tasks"]) }, "Tasks"), title: callOf(task.payload).name ?? `Task in ${task.queue}`,
    beside: taskBadge(task), below: h("span", { class: "code" }, task.id), actions: taskActions(task),
  },
  show: (data, [id], query) => (id === undefined ? showTasks(data, query) : showTask(data)),
});

/** A page of tasks. `next` is the task after which the following page begins. */
async function findTasks(query) {
  const { find = "", after } = query;
  if (/^tsk_[\w.-]+$/.test(find)) {
    const task = await callExactly("GET /v1/tasks/{id}", { id: find }).catch((error) => (error.status === 404 ? null : Promise.reject(error)));
    if (task !== null) return { data: [task], next: null };
  }
  return searchTasks(query, { data: [], next: after, searched: 0 });
}

/** Takes one more step of a search. `isSearching` stays true until the page is full or the list has ended. */
async function searchTasks({ queue, status, find = "" }, before) {
  const data = [...before.data];
  let { next, searched } = before;
  while (next !== null && data.length < PAGE && searched < before.searched + SEARCH_STEP) {
    const page = await callExactly("GET /v1/tasks", { query: { queue, status, limit: find ? 100 : PAGE, starting_after: next } });
    data.push(...page.data.filter((task) => mentions(task, find)));
    searched += page.data.length;
    next = page.has_more ? page.data.at(-1).id : null;
  }
  return { data, next, searched, isSearching: next !== null && data.length < PAGE, searched_at: new Date().toISOString() };
}

function mentions({ id, payload, result, last_error, last_attempt, worker, key, unique_key }, text) {
  const parts = [id, JSON.stringify(payload), JSON.stringify(result), last_error, worker ?? last_attempt?.worker, key, unique_key];
  return parts.some((part) => part?.toLowerCase().includes(text.toLowerCase()));
}

function showTasks(found, query) {
  const { data, next, queues, hasMoreQueues, isSearching } = found;
  const { queue = "", status = "", find = "", after } = query;
  const search = (asked) => {
    location.hash = link(["tasks"], { ...asked, find: asked.find.trim(), status });
  };
  const tab = (value) => h("a", { href: link(["tasks"], { ...query, status: value, after: "" }), "aria-current": value === status ? "page" : null }, words(value || "all"));
  const nothing = [queue, status, find, after].some(Boolean)
    ? !isSearching && empty("No task matches.")
    : empty("No tasks yet.", "New tasks appear here by themselves.");
  return [
    h("nav", { class: "tabs", "aria-label": "Lists", "data-key": "tabs" }, ["", ...TASK_STATUSES].map(tab)),
    filters(search,
      field("Search", "find", { type: "search", value: find, placeholder: "Id, name, argument, result, error or worker" }),
      choice("Queue", "queue", [...new Set(["", ...queues, queue])].map((name) => [name, name || "Any"]), queue),
      (queue || find) !== "" && h("a", { href: link(["tasks"], { status }) }, "Clear")),
    hasMoreQueues && partNotice("queues"),
    searchProgress(found),
    h("div", { "data-key": "tasks" }, data.length === 0 ? nothing : taskTable(data)),
    pager("tasks", query, !isSearching && next, ["Newest tasks", "Older tasks"]),
  ];
}

function searchProgress({ isSearching, searched, searched_at }) {
  const line = (...text) => h("p", { "data-key": "searched", class: "quiet" }, text);
  if (isSearching) return line(`Searching … ${count(searched, "task")} read so far.`);
  return searched > SEARCH_STEP && line(`Searched ${count(searched, "task")}, `, time(searched_at), ". ", button("Search again", () => refresh(), { style: "plain" }));
}

const preview = (text, style = "") => h("span", { class: `line code ${style}` }, text.slice(0, PREVIEW_MAX));

const workerOf = (task) => task.worker ?? task.last_attempt?.worker;

/** The time between two points in time; without `end`, until now. */
function span(start, end) {
  const seconds = end === undefined ? waited(start) : (Date.parse(end) - Date.parse(start)) / 1000;
  return seconds < 60 ? millis(seconds) : duration(seconds);
}

const runTimeOf = ({ last_attempt: last }) => last && span(last.started_at, last.ended_at);

function taskTable(tasks) {
  const title = (task) => {
    const { name, text } = callOf(task.payload);
    return [h("a", { href: link(["tasks", task.id]) }, h("span", { class: "line" }, name ?? task.id)), preview(text, "quiet")];
  };
  return table("Tasks, newest first", tasks, (task) => task.id, [
    ["Task", title, "lead"],
    ["Queue", (task) => h("span", { class: "name" }, task.queue)],
    ["Status", (task) => [taskBadge(task), task.attempts > 1 && h("small", {}, `Attempt ${task.attempts}`)], "short"],
    ["Outcome", (task) => [outcomeOf(task), workerOf(task) && h("small", { class: "line" }, `On ${workerOf(task)}`)], "medium"],
    ["Run time", (task) => runTimeOf(task) ?? "–", "number labelled"],
    ["Created", (task) => time(task.created_at, true), "number end"],
  ], "linked");
}

function outcomeOf({ status, result, last_error: error, next_attempt_at: next }) {
  if (status === "succeeded") return result !== undefined && preview(JSON.stringify(result));
  if (status === "running") return null;
  if (error !== undefined) return preview(errorSummary(error), "bad");
  return next && h("span", { class: "quiet" }, "Starts ", time(next, true));
}

// ---- one task

const hasEnded = ({ status }) => ["succeeded", "failed", "cancelled"].includes(status);

function showTask(task) {
  const { name, text } = callOf(task.payload);
  return [
    task.last_error !== undefined && card(task.status === "failed" ? "Error" : "Last error", showError(task.last_error)),
    task.result !== undefined && card("Result", json(task.result)),
    name === null ? card("Payload", json(task.payload)) : card("Arguments", h("div", { class: "stack tight" },
      h("pre", { class: "text", tabindex: 0 }, `${name}(${text})`),
      h("details", {}, h("summary", { class: "quiet" }, "Payload"), json(task.payload)))),
    card("Details", taskFacts(task)),
  ];
}

function taskFacts(task) {
  const at = (label, value) => value && [label, time(value, true)];
  return facts([
    ["Queue", queueLink(task.queue)],
    ["Attempts", `${task.attempts} of ${task.attempts_max}`],
    ["Priority", task.priority],
    task.key && ["Key", task.key],
    task.unique_key && ["Unique key", task.unique_key],
    workerOf(task) !== undefined && ["Worker", workerLink(workerOf(task))],
    at("Scheduled for", task.scheduled_for),
    at("Created", task.created_at),
    at(task.attempts > 1 ? "Last attempt started" : "Started", task.last_attempt?.started_at),
    task.last_attempt && ["Run time", runTimeOf(task)],
    at(hasEnded(task) ? "Ended" : "Last change", task.updated_at),
    hasEnded(task) && ["From creation to end", span(task.created_at, task.updated_at)],
    at("Next attempt", task.next_attempt_at),
    at("Lease ends", task.lease_until),
    at("Deadline", task.deadline_at),
  ]);
}

function taskActions(task) {
  const { id, status } = task;
  const cancel = () => ask({
    title: "Cancel this task?", confirm: "Cancel task", isDanger: true,
    content: h("p", {}, status === "running" ? "Its worker is told to stop. Work that it has already done stays done." : "It will not run."),
    act: () => change("POST /v1/tasks/{id}/cancel", { id }),
  });
  const remove = () => ask({
    title: "Delete this task?", confirm: "Delete", isDanger: true,
    content: h("p", {}, "Its result and its error are lost. This cannot be undone."),
    act: async () => {
      await change("DELETE /v1/tasks/{id}", { id });
      location.hash = link(["tasks"]);
    },
  });
  return [
    status === "failed" && button("Retry", () => act("POST /v1/tasks/{id}/retry", id, "The task is queued again."), { style: "main" }),
    hasEnded(task) ? button("Delete", remove) : button("Cancel task", cancel),
  ];
}
