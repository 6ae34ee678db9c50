// Parts that the pages of workflows and of actors use, and the blocked runs that need a person.

/* global addConcern, badge, call, callExactly, callOf, choice, coversAll, empty, errorSummary, field, filters, h */
/* global isLimited, link, LIST_MAX, moreCases, namesOf, notify, openLink, PAGE, pager, parseExactly, partNotice */
/* global quickButton, sentences, showError, table, words */
/* exported inputText, parseJson, readKinds, readRuns, RUN_TYPES, runBadge, runErrorLine, runLink, showRunError, showRuns */
/* exported tellReply */

/** Maximum number of characters of an error in a list. The page of its run shows all of it. */
const ERROR_LINE_MAX = 400;
/** The console asks for a reply at this interval, and at most this often. */
const REPLY_EVERY_MS = 500;
const REPLY_READS_MAX = 120;
const RUN_TONES = { running: "accent", succeeded: "good", failed: "bad", blocked: "bad" };

/** The page of each type of run, and the statuses that it lists. */
const RUN_TYPES = {
  workflow: { page: "workflows", statuses: ["queued", "running", "waiting", "blocked", "succeeded", "failed", "cancelled"] },
  actor: { page: "actors", statuses: ["queued", "running", "waiting", "blocked"] },
};

function runBadge({ status, attempts, cancel_requested: isCancelling }) {
  if (isCancelling && ["queued", "running", "waiting"].includes(status)) return badge("Cancelling", "warn");
  return status === "queued" && attempts > 0 ? badge("Retrying", "warn") : badge(words(status), RUN_TONES[status]);
}

const runLink = (type, { kind, key }) => h("a", { href: link([RUN_TYPES[type].page, kind, key]) }, `${kind} ${key}`);

/** The error of a run is any JSON. Workers send `{type, message, traceback}`, and the node sends a text. */
function runErrorText(error) {
  if (typeof error === "string") return error;
  if (typeof error?.message !== "string") return JSON.stringify(error);
  const summary = [error.type, error.message].filter(Boolean).join(": ");
  const traceback = typeof error.traceback === "string" ? error.traceback : "";
  return traceback.startsWith(summary) ? traceback : `${summary}\n${traceback}`;
}

/** The start of the summary, without the modules of its exception and of the causes that it quotes. */
function runErrorLine(error) {
  const line = errorSummary(runErrorText(error)).replace(/(^|: )(?:\w+\.)+(?=[A-Z]\w*:)/g, "$1");
  return line.length > ERROR_LINE_MAX ? `${line.slice(0, ERROR_LINE_MAX)}…` : line;
}

const showRunError = (error) => showError(runErrorText(error));

/** The arguments, if the input is one of the Python client. Otherwise its JSON. */
function inputText(input) {
  const isCall = input?.constructor === Object && "args" in input && Object.keys(input).every((key) => ["args", "kwargs"].includes(key));
  return isCall ? callOf({ ...input, task: "" }).text : JSON.stringify(input);
}

/** Reads JSON that a person has typed. Its numbers keep all their digits. */
function parseJson(label, text, whenEmpty) {
  try {
    return text.trim() === "" ? whenEmpty : parseExactly(text);
  } catch {
    throw new Error(`${label} must be JSON. A text needs double quotes.`);
  }
}

/** Says what becomes of a message or a question, while the user stays on the page. `id` is the kind, the key and the number. */
async function tellReply(noun, route, id) {
  const name = `${noun} ${id[2]} to ${id[1]}`;
  notify(`${name} is stored, and has no reply yet.`);
  try {
    const result = await awaitReply(route, id);
    if (result !== undefined) notify(`${name} has the reply ${JSON.stringify(result).slice(0, ERROR_LINE_MAX)}`);
  } catch (error) {
    if (error.code === "actor-rejected") notify(`${name} was rejected: ${runErrorLine(error.problem.error)}`);
    else notify(sentences(`${name} is stored.`, error.message));
  }
}

async function awaitReply(route, id) {
  const address = location.hash;
  for (let reads = 0; reads < REPLY_READS_MAX && location.hash === address; reads += 1) {
    const { result } = await callExactly(route, { id });
    if (result !== undefined) return result;
    await new Promise((resolve) => setTimeout(resolve, REPLY_EVERY_MS));
  }
  return undefined;
}

// ---- lists

/** The kinds of one type that the token covers, with their counts. */
async function readKinds(type) {
  const area = RUN_TYPES[type].page;
  const read = (kind) => call("GET /v1/runs/kinds", { query: { type, kind } });
  if (!isLimited() || coversAll(area)) return read();
  const readOne = async (kind) => (await read(kind)).data[0] ?? { kind, counts: {} };
  return { data: await Promise.all(namesOf(area).map(readOne)), has_more: false };
}

/** A page of runs from `list`, or the runs with the key that is searched for, from `read`. */
async function readRuns(type, { kind, status, key, after }, list, read) {
  const { data: kinds, has_more: hasMoreKinds } = await readKinds(type);
  if (!key) return { ...await list({ status, limit: PAGE, starting_after: after }), kinds, hasMoreKinds };
  const isMissing = (error) => [400, 404, 422].includes(error.status);
  const find = (name) => read([name, key]).then((run) => [run], (error) => (isMissing(error) ? [] : Promise.reject(error)));
  const names = kind ? [kind] : kinds.map((one) => one.kind);
  const found = [];
  for (let at = 0; at < names.length; at += LIST_MAX) found.push(...await Promise.all(names.slice(at, at + LIST_MAX).map(find)));
  return { data: found.flat().filter((run) => !status || run.status === status), has_more: false, kinds, hasMoreKinds };
}

/** The list of one type of run. `columns` follow those of the key, the kind and the status. */
function showRuns(type, { data, has_more, kinds, hasMoreKinds }, query, columns) {
  const { page, statuses } = RUN_TYPES[type];
  const { kind = "", status = "", key = "", after } = query;
  const search = (asked) => {
    location.hash = link([page], { ...asked, key: asked.key.trim(), status });
  };
  const total = (value) => kinds.filter((one) => !kind || one.kind === kind).reduce((sum, one) => sum + (one.counts[value] ?? 0), 0);
  const tab = (value) => h("a", { href: link([page], { ...query, status: value, after: "" }), "aria-current": value === status ? "page" : null },
    words(value || "all"), total(value) > 0 && [" ", badge(total(value).toLocaleString(), value === "blocked" ? "bad" : "")]);
  const nothing = [kind, status, key, after].some(Boolean) ? empty(`No ${type} matches.`) : empty(`No ${page} yet.`, `New ${page} appear here by themselves.`);
  return [
    hasMoreKinds && partNotice("kinds"),
    h("nav", { class: "tabs", "aria-label": "Lists", "data-key": "tabs" }, ["", ...statuses].map(tab)),
    filters(search,
      field("Key", "key", { type: "search", value: key, placeholder: "Find a whole key" }),
      choice("Kind", "kind", [...new Set(["", ...kinds.map((one) => one.kind), kind])].map((name) => [name, name || "Any"]), kind),
      (kind || key) !== "" && h("a", { href: link([page], { status }) }, "Clear")),
    h("div", { "data-key": page }, data.length === 0 ? nothing : table(`${words(page)}, newest first`, data, (run) => run.id, [
      ["Key", (run) => h("a", { href: link([page, run.kind, run.key]) }, h("span", { class: "line" }, run.key)), "lead"],
      ["Kind", (run) => h("span", { class: "name" }, run.kind)],
      ["Status", runBadge, "short"],
      ...columns,
    ], "linked")),
    pager(page, query, has_more && data.at(-1).id, [`Newest ${page}`, `Older ${page}`]),
  ];
}

// ---- blocked runs

async function blockedCases(type, listRoute, resumeRoute) {
  // There are no runs in a program that has its own entity type `run`.
  const blocked = await callExactly(listRoute, { query: { status: "blocked", limit: LIST_MAX } })
    .catch((error) => (error.code === "route-not-found" ? { data: [] } : Promise.reject(error)));
  return blocked.data.map(({ id, kind, key, error, last_error, updated_at }) => ({
    key: id, what: [key, h("small", {}, `${words(type)} ${kind}`)], why: runErrorLine(error ?? last_error ?? ""), since: updated_at,
    actions: [
      quickButton("Resume", { route: resumeRoute, id: [kind, key] }, `${key} is queued again.`, { label: `Resume ${key}` }),
      openLink(RUN_TYPES[type].page, kind, key),
    ],
  })).concat(moreCases(blocked, `blocked ${RUN_TYPES[type].page}`, link([RUN_TYPES[type].page], { status: "blocked" })));
}

addConcern({
  name: "Blocked runs", none: "No workflow or actor is blocked.",
  load: async () => (await Promise.all([
    blockedCases("workflow", "GET /v1/workflows", "POST /v1/workflows/{kind}/{key}/resume"),
    blockedCases("actor", "GET /v1/actors", "POST /v1/actors/{kind}/{key}/resume"),
  ])).flat(),
});
