// Parts that several pages of tasks, queues, schedules and documents use.

/* global ask, badge, call, h, link, readList, words */
/* exported askAboutBusy, callExactly, callOf, json, queueLink, readQueues, taskBadge, taskLink, waited */

const TASK_TONES = { running: "accent", succeeded: "good", failed: "bad" };

/** The status of a task. One that waits again says why. */
function taskBadge({ status, attempts, handed_back }) {
  if (handed_back) return badge("Handed back", "warn");
  const isRetrying = attempts > 0 && ["scheduled", "queued"].includes(status);
  return isRetrying ? badge("Retrying", "warn") : badge(words(status), TASK_TONES[status]);
}

const queueLink = (name) => h("a", { href: link(["queues", name]) }, name);
const taskLink = (id) => h("a", { href: link(["tasks", id]), class: "code" }, id);
const waited = (since) => Math.max(0, Date.now() - Date.parse(since)) / 1000;

/** Reads users' JSON. Its numbers keep all their digits. */
const callExactly = (route, request) => call(route, { ...request, isExact: true });
const json = (value) => h("pre", { class: "text", tabindex: 0 }, JSON.stringify(value, null, 2));

/** The function and its arguments, if the payload is one of the Python client. Otherwise the payload is the argument. */
function callOf(payload) {
  const { task: name, args = [], kwargs = {} } = payload ?? {};
  const isCall = typeof name === "string" && Array.isArray(args) && kwargs?.constructor === Object;
  if (!isCall) return { name: null, text: JSON.stringify(payload) };
  const named = Object.entries(kwargs).map(([key, value]) => `${key}=${JSON.stringify(value)}`);
  return { name, text: [...args.map((value) => JSON.stringify(value)), ...named].join(", ") };
}

/** The queues by name. */
const readQueues = () => readList("GET /v1/queues", {}, { key: "name" });

/**
 * Like `ask`, for facts that may change faster than a person can confirm them. The dialog shows new facts only once,
 * so its text must also hold for later ones.
 */
function askAboutBusy({ factsOf, ...options }) {
  const isFirst = (seen) => JSON.stringify(factsOf(seen)) === JSON.stringify(factsOf(options.seen));
  const dialog = ask({ ...options, factsOf: (one) => isFirst(dialog.seen) && factsOf(one) });
}
