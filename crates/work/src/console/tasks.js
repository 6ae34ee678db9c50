// Tasks: their page, their list and their search.

/* global addPage, attempt, button, callExactly, callOf, choice, count, duration, empty, errorSummary, field, filters */
/* global frame, h, link, may, millis, PAGE, pager, partNotice, readQueues, readTask, refresh, showTask, table */
/* global taskActions, taskBadge, time, waited, words, workerLink */
/* exported preview, runTimeOf, span, taskTable, workerOf */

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
    if (id !== undefined) return readTask(id);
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
  const queueOfId = /^tsk_([\w.-]+)\.\w+$/.exec(find)?.[1];
  if (queueOfId !== undefined && may("GET /v1/tasks/{id}", queueOfId)) {
    const task = await readTask(find).catch((error) => (error.status === 404 ? null : Promise.reject(error)));
    if (task !== null && isAsked(task, query)) return { data: [task], next: null };
  }
  return searchTasks(query, { data: [], next: after, searched: 0 });
}

/** Takes one more step of a search. `isSearching` stays true until the page is full or the list has ended. */
async function searchTasks(query, before) {
  const { queue, status, find, worker } = query;
  const data = [...before.data];
  let { next, searched } = before;
  while (next !== null && data.length < PAGE && searched < before.searched + SEARCH_STEP) {
    const page = await callExactly("GET /v1/tasks", { query: { queue, status, limit: find || worker ? 100 : PAGE, starting_after: next } });
    data.push(...page.data.filter((task) => isAsked(task, query)));
    searched += page.data.length;
    next = page.has_more ? page.data.at(-1).id : null;
  }
  return { data, next, searched, isSearching: next !== null && data.length < PAGE, searched_at: new Date().toISOString() };
}

function isAsked(task, { queue, status, worker, find }) {
  const passes = (asked, value) => !asked || asked === value;
  return passes(queue, task.queue) && passes(status, task.status) && passes(worker, workerOf(task)) && (!find || mentions(task, find));
}

/** A text is found as its reader gets it, and also as the console shows it, with the escapes of JSON. */
function mentions(task, text) {
  const { id, payload, result, last_error, key, unique_key } = task;
  const shown = [JSON.stringify(payload), JSON.stringify(result), callOf(payload).text];
  const wanted = fold(text);
  return [id, last_error, workerOf(task), key, unique_key, ...shown, ...textsIn([payload, result])].some((part) => part && fold(part).includes(wanted));
}

/** A search field has no line breaks or tabs, so any white space counts as one space. */
const fold = (text) => text.normalize().toLowerCase().replace(/\s+/g, " ");

/** All texts and names of members in a JSON value. */
function textsIn(value) {
  if (typeof value === "string") return [value];
  if (Array.isArray(value)) return value.flatMap(textsIn);
  return Object.entries(value ?? {}).flatMap(([name, member]) => [name, ...textsIn(member)]);
}

function showTasks(found, query) {
  const { data, next, queues, hasMoreQueues, isSearching } = found;
  const { queue = "", status = "", find = "", worker = "", after } = query;
  const search = (asked) => {
    location.hash = link(["tasks"], { ...asked, find: asked.find.trim(), status, worker });
  };
  const tab = (value) => h("a", { href: link(["tasks"], { ...query, status: value, after: "" }), "aria-current": value === status ? "page" : null }, words(value || "all"));
  const nothing = [queue, status, find, worker, after].some(Boolean)
    ? !isSearching && empty("No task matches.")
    : empty("No tasks yet.", "New tasks appear here by themselves.");
  return [
    h("nav", { class: "tabs", "aria-label": "Lists", "data-key": "tabs" }, ["", ...TASK_STATUSES].map(tab)),
    filters(search,
      field("Search", "find", { type: "search", value: find, placeholder: "Id, name, argument, result, error or worker" }),
      choice("Queue", "queue", [...new Set(["", ...queues, queue])].map((name) => [name, name || "Any"]), queue),
      (queue || find || worker) !== "" && h("a", { href: link(["tasks"], { status }) }, "Clear")),
    worker !== "" && h("p", { "data-key": "worker", class: "quiet" }, "Only tasks whose last attempt was on ", workerLink(worker), "."),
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
