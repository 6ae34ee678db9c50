// The console for a token with scopes. It shows only the pages, links and buttons that the token can use.

/* global call, card, facts, field, h, link */
/* exported completeQuery, isLimited, may, mayOpen, readRights, removeUnusable, rights, STAND_INS, tokenPage */

/** `token` has the name, the role and the scopes; it is `null` until the node has told them. */
const rights = { token: null };
/** The names that the user has opened under a scope such as `queues:eu.*`. No list shows them to such a token. */
const openedNames = new Set();

/**
 * The pages that a scope opens. `nameOf` finds the queue, the kind or the collection in the address of a page. Without
 * the scope `*`, a list needs a name in its `filter`.
 */
const SCOPED_PAGES = new Map([
  ["queues", { area: "queues", nameOf: ([queue]) => queue }],
  ["tasks", { area: "queues", filter: "queue", nameOf: ([id]) => id?.replace(/^tsk_(.*)\.[^.]*$/, "$1") }],
  ["workers", { area: "queues", nameOf: () => undefined }],
  ["schedules", { area: "queues", nameOf: () => "*" }],
  ["workflows", { area: "workflows", filter: "kind", nameOf: ([kind, key]) => key && kind }],
  ["actors", { area: "actors", filter: "kind", nameOf: ([kind, key]) => key && kind }],
  ["documents", { area: "documents", nameOf: ([collection]) => collection }],
]);
const NOUNS = { queues: "Queue", workflows: "Workflow kind", actors: "Actor kind", documents: "Collection" };

async function readRights() {
  rights.token = await call("GET /console", { headers: { accept: "application/json" } });
}

const isLimited = () => rights.token !== null && (rights.token.scopes.length > 0 || rights.token.role === "metrics");
const matches = (pattern, name) => (pattern.endsWith("*") ? name.startsWith(pattern.slice(0, -1)) : name === pattern);

/** True if the token may use the route for the queue, the kind or the collection `name`; without one, for any name. */
function may(route, name) {
  const { paths, routes } = rights.token;
  const [method, path] = route.split(" ");
  const line = paths?.find((one) => matches(one.path, path) && (method === "GET" || !one.is_for_reading));
  if (line?.is_allowed === false) return false;
  return !routes || (routes[route] ?? []).some((pattern) => name === undefined || matches(pattern, name));
}

const patternsOf = (area) => rights.token.scopes.filter((scope) => scope.startsWith(`${area}:`)).map((scope) => scope.slice(area.length + 1));
const covers = (area, name) => patternsOf(area).some((pattern) => (pattern.endsWith("*") ? name.startsWith(pattern.slice(0, -1)) : name === pattern));
const coversAll = (area) => patternsOf(area).includes("*");

function namesOf(area) {
  const opened = [...openedNames].filter((scope) => scope.startsWith(`${area}:`)).map((scope) => scope.slice(area.length + 1));
  return [...new Set([...patternsOf(area).filter((pattern) => !pattern.endsWith("*")), ...opened])].sort();
}

const nameIn = (rule, args, query) => rule.nameOf(args) || query[rule.filter] || undefined;

function mayOpen(path, args = [], query = {}) {
  if (path === "token" || !isLimited()) return (path === "token") === isLimited();
  const rule = SCOPED_PAGES.get(path);
  if (rule === undefined) return false;
  const name = nameIn(rule, args, query);
  return name === undefined ? coversAll(rule.area) || namesOf(rule.area).length > 0 : covers(rule.area, name);
}

/** The query of a page that may be opened, with a name if its list needs one. */
function completeQuery(path, args, query) {
  const rule = SCOPED_PAGES.get(path);
  if (!isLimited() || rule === undefined || coversAll(rule.area)) return query;
  const name = nameIn(rule, args, query);
  if (name !== undefined) openedNames.add(`${rule.area}:${name}`);
  return rule.filter === undefined || name !== undefined ? query : { ...query, [rule.filter]: namesOf(rule.area)[0] };
}

/** Changes the new content of a page. `parse` splits an address into the arguments of `mayOpen`. */
function removeUnusable(parts, path, parse) {
  if (!isLimited()) return parts;
  const root = h("div", {}, parts);
  const { area, filter } = SCOPED_PAGES.get(path) ?? {};
  const needsName = filter !== undefined && !coversAll(area);
  // The charts show the metrics of the node.
  root.querySelectorAll(".charts").forEach((charts) => charts.remove());
  if (needsName) root.querySelector(`select[name=${filter}] option[value=""]`)?.remove();
  if (needsName) root.querySelector(".filters > a")?.remove();
  for (const anchor of root.querySelectorAll('a[href^="#/"]')) {
    if (!mayOpen(...parse(anchor.getAttribute("href")))) anchor.replaceWith(h("span", { class: anchor.className }, [...anchor.childNodes]));
  }
  return [...root.childNodes];
}

/** The lists that need the scope `*`. Each function returns the entries of the token's names, or `null` if the list works. */
const STAND_INS = {
  "GET /v1/queues": () => (coversAll("queues") ? null : namesOf("queues").map((id) => call("GET /v1/queues/{queue}", { id }))),
  "GET /v1/documents": () => (coversAll("documents") ? null : namesOf("documents").map(async (id) =>
    ({ name: id, documents: (await call("GET /v1/documents/{collection}", { id, query: { count: true } })).count }))),
  "GET /v1/runs/kinds": () => (coversAll("workflows") && coversAll("actors") ? null
    : ["workflow", "actor"].flatMap((type) => namesOf(`${type}s`).map((kind) => ({ type, kind, counts: {} })))),
};

const tokenPage = {
  path: "token", group: "Access", name: "Your token", icon: "M7.6 8.4a3 3 0 1 0-4.2 4.2 3 3 0 0 0 4.2-4.2ZM7.6 8.4 13.5 2.5M11 5l2 2",
  load: async () => rights.token,
  show: ({ name, role, scopes }) => [
    card("Rights", facts([["Name", name], ["Role", role], scopes.length > 0 && ["Scopes", scopes.join(", ")]])),
    scopes.some(isBeginning) && card("Open by name", h("div", { class: "stack tight" },
      h("p", { class: "quiet" }, "These scopes cover names that this token cannot list."), scopes.filter(isBeginning).map(showOpener))),
    h("p", { class: "quiet", "data-key": "hidden" }, "The console shows only the pages that this token can use. The others need a token without scopes that may read."),
  ],
};

const isBeginning = (scope) => /[^:]\*$/.test(scope);

function showOpener(scope) {
  const [area, pattern] = scope.split(":");
  const beginning = pattern.slice(0, -1);
  const onsubmit = (event) => {
    event.preventDefault();
    const name = new FormData(event.currentTarget).get("name");
    const { filter } = SCOPED_PAGES.get(area);
    location.hash = filter === undefined ? link([area, name]) : link([area], { [filter]: name });
  };
  const props = { value: beginning, required: true, pattern: `${beginning.replaceAll(".", "\\.")}[\\w.\\-]*` };
  return h("form", { class: "filters", "data-key": scope, onsubmit },
    field(`${NOUNS[area]} (${pattern})`, "name", props), h("button", { "aria-label": `Open a name of ${scope}` }, "Open"));
}
