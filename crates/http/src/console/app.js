// The frame around the pages: navigation, refreshing, and the token.
//
//   address (#/orders/ord_1?x=y) ─▶ page.load ─▶ page.show ─▶ patch
//                 ▲                     ▲ every few seconds, and after each event that the page follows

/* global attention, countCases, follow, h, nodes, patch, problem, svg, TOKEN, Unanswered, watchMetrics */
/* global completeQuery, isLimited, mayOpen, readRights, removeUnusable, rights, tokenPage */
/* exported addPage, draw, frame, link, of, refresh, soon, start */

const pages = new Map();
const of = (id) => document.getElementById(id);
/** `dataQuery` is the query for which `data` was loaded. */
const frame = { page: null, args: [], query: {}, data: null, dataQuery: null, repeated: null, error: null, round: 0, timer: 0, following: null };

/**
 * A page: `path` in the address; `group`, `name` and `icon` (an SVG path of 16 × 16) in the navigation;
 * `load(args, query, before)` and `show(data, args, query)`. If the load repeats by itself, `before` is its last result: use
 * that instead of a request that reads all entities of a type. Optional: `badge()`, a number beside its name;
 * `follow(args)`, the event stream after whose events it loads again, as `{route, id}`;
 * `head(data, args, query)`, what is around the title: `{title, beside, below, above, actions}`.
 */
function addPage(page) {
  pages.set(page.path, page);
}

/** The address of a page within the console. */
function link(path, query = {}) {
  const given = Object.entries(query).filter(([, value]) => value);
  return "#/" + path.map(encodeURIComponent).join("/") + (given.length > 0 ? `?${new URLSearchParams(given)}` : "");
}

/** The path of the page, its arguments and its query. */
function parseAddress(hash) {
  const [path, query = ""] = hash.slice(2).split("?");
  const [name, ...args] = path.split("/").map((part) => {
    try {
      return decodeURIComponent(part);
    } catch {
      return part;
    }
  });
  return [name, args, Object.fromEntries(new URLSearchParams(query))];
}

const usablePages = () => [...pages.values()].filter((page) => mayOpen(page.path));

/** The page of the address. If there is none, or if the token cannot use it, the first page that it can use. */
function choosePage() {
  const [name, args, query] = parseAddress(location.hash);
  if (pages.has(name) && mayOpen(name, args, query)) return [pages.get(name), args, query];
  return [usablePages().find((other) => other !== attention), [], {}];
}

function visit() {
  const [page, args, query] = choosePage();
  const isFirst = frame.round <= 1;
  const isOther = page !== frame.page || args.join("/") !== frame.args.join("/");
  const isTurned = query.after !== frame.query.after;
  Object.assign(frame, { page, args, query: completeQuery(page.path, args, query) });
  if (isOther) {
    Object.assign(frame, { data: null, error: null });
    lastPlaces.clear();
  }
  frame.following?.abort();
  frame.following = new AbortController();
  const followed = rights.token === null ? undefined : page.follow?.(args);
  if (followed !== undefined) follow(followed, frame.following.signal, soon);
  openMenu(false);
  draw();
  // The next Tab continues at the new page.
  if (isOther && !isFirst) of("title").focus();
  if ((isOther || isTurned) && !isFirst) scrollTo(0, 0);
  return refresh();
}

/** Several events at once need one refresh. */
function soon(after_ms = 100) {
  clearTimeout(frame.timer);
  frame.timer = setTimeout(refresh, after_ms);
}

/** Loads the page anew, after something that the user has done. */
function refresh() {
  frame.repeated = null;
  return repeat();
}

async function repeat() {
  clearTimeout(frame.timer);
  frame.round += 1;
  const { round, page, args, query, repeated } = frame;
  let result;
  try {
    if (rights.token === null) return await signIn();
    result = { data: await page.load(args, query, repeated), dataQuery: query, error: null };
  } catch (error) {
    result = { error };
  }
  // Another page or a later refresh has taken over.
  if (round !== frame.round) return;
  Object.assign(frame, result, { repeated: result.data ?? repeated });
  draw();
  if (result.error?.status !== 401) frame.timer = setTimeout(repeat, document.hidden ? 30_000 : (page.every_ms ?? 5000));
}

/** Nothing else is requested before the rights are known, because the node logs each refusal. */
async function signIn() {
  await readRights();
  if (!isLimited() && !signIn.isDone) {
    watchMetrics();
    countCases();
  }
  signIn.isDone = true;
  return visit();
}

function draw() {
  const { page, args, query, data, error } = frame;
  const needsToken = error?.status === 401;
  const head = (data !== null && !needsToken && page.head?.(data, args, query)) || {};
  document.title = `${[...args, page.name].join(" · ")} · Quorate console`;
  patch(of("title"), nodes(needsToken ? "Sign in" : head.title ?? page.name));
  const usable = (parts) => removeUnusable(nodes(parts), page.path, parseAddress);
  for (const part of ["above", "beside", "below"]) patch(of(part), usable(head[part]));
  patch(of("actions"), usable(head.actions));
  patch(of("nav"), navigation());
  of("login").hidden = !needsToken;
  of("page").hidden = needsToken;
  of("forget").hidden = sessionStorage.getItem(TOKEN) === null;
  if (needsToken) return askForToken(error);
  showConnection(error);
  const parts = [];
  if (error !== null) parts.push(h("div", { "data-key": "problem" }, problem(error)));
  // The entries of the previous list must not pass for those of a list that could not be loaded. Its filters stay.
  const isOutdated = error !== null && frame.dataQuery !== query;
  if (data !== null) parts.push(h("div", { "data-key": "data", class: isOutdated ? "stack outdated" : "stack" }, page.show(data, args, query)));
  else if (error === null) parts.push(h("p", { "data-key": "wait", class: "quiet" }, "Loading …"));
  moving(() => patch(of("page"), usable(parts)));
}

function showConnection(error) {
  const isLost = error instanceof Unanswered;
  const text = isLost ? "No connection" : frame.data === null ? "Connecting …" : "Live";
  patch(of("connection"), nodes([h("span", { class: isLost ? "dot bad" : "dot good" }), text]));
}

function navigation() {
  const shown = rights.token === null ? [] : usablePages();
  const groups = [...new Set(shown.map((page) => page.group))];
  const entry = (page) => {
    const waiting = page.badge?.() ?? 0;
    const props = { href: link([page.path]), "aria-current": page === frame.page ? "page" : null };
    return h("li", {}, h("a", props, svg("svg", { viewBox: "0 0 16 16", "aria-hidden": "true" }, svg("path", { d: page.icon })), page.name,
      waiting > 0 && h("span", { class: "count" }, waiting, h("span", { class: "unseen" }, " open"))));
  };
  return groups.map((group) => h("div", { "data-key": group }, group !== "" && h("p", {}, group),
    h("ul", {}, shown.filter((page) => page.group === group).map(entry))));
}

/** Where an element was that has left the page: a shard, for example, has no owner until the next one is elected. */
const lastPlaces = new Map();

/** Runs `change`. Elements with the same `data-moves` then move visibly from their old place to the new one. */
function moving(change) {
  const placed = () => [...document.querySelectorAll("[data-moves]")].map((element) => [element, element.getBoundingClientRect()]);
  for (const [element, place] of placed()) lastPlaces.set(element.dataset.moves, place);
  const before = new Map(lastPlaces);
  change();
  if (matchMedia("(prefers-reduced-motion: reduce)").matches) return;
  for (const [element, place] of placed()) {
    const old = before.get(element.dataset.moves);
    if (old === undefined || Math.hypot(old.x - place.x, old.y - place.y) < 2) continue;
    const from = `translate(${old.x - place.x}px, ${old.y - place.y}px)`;
    element.animate([{ transform: from }, { transform: "none" }], { duration: 900, easing: "ease-in-out" });
  }
}

// ---- the token, the theme, the menu

function askForToken({ problem: { reason } }) {
  const wasSent = sessionStorage.getItem(TOKEN) !== null;
  sessionStorage.removeItem(TOKEN);
  const isSuspended = reason === "suspended";
  if (wasSent) of("login-why").textContent = isSuspended ? "That token is suspended after a restore." : "This node does not know that token.";
  patch(of("connection"), []);
  of("token").focus();
}

/** On a phone, the navigation is behind a button. */
function openMenu(isOpen) {
  of("drawer").classList.toggle("open", isOpen);
  of("menu").setAttribute("aria-expanded", String(isOpen));
}

/** `/` leads to the page's search field, as on many sites. */
function searchByKey(event) {
  const search = document.querySelector("#page [type=search]");
  if (event.key !== "/" || search === null || event.target.matches("input, select") || document.querySelector("dialog")) return;
  event.preventDefault();
  search.focus();
}

function start() {
  addPage(tokenPage);
  of("login").addEventListener("submit", (event) => {
    event.preventDefault();
    sessionStorage.setItem(TOKEN, of("token").value.trim());
    of("token").value = "";
    // The page has data and timers for the token before.
    if (rights.token !== null) return location.reload();
    frame.error = null;
    visit();
  });
  of("forget").addEventListener("click", () => {
    sessionStorage.removeItem(TOKEN);
    // The page shows data that was for the token's holder.
    location.reload();
  });
  of("menu").addEventListener("click", () => openMenu(!of("drawer").classList.contains("open")));
  of("skip").addEventListener("click", () => of("title").focus());
  document.addEventListener("keydown", searchByKey);
  const theme = of("theme");
  theme.value = localStorage.getItem("quorate-theme") ?? "";
  const apply = () => document.documentElement.setAttribute("data-theme", theme.value);
  theme.addEventListener("change", () => {
    localStorage.setItem("quorate-theme", theme.value);
    apply();
  });
  apply();
  addEventListener("hashchange", visit);
  document.addEventListener("visibilitychange", () => document.hidden || repeat());
  visit();
}
