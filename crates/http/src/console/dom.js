// Elements, and how a page is brought up to date. Data only ever becomes text: nothing here parses markup.

/* exported badge, button, card, count, duration, empty, facts, figure, h, millis, nodes, patch, problem, svg, table */
/* exported isIncompleteDate, sentences, time, wasPressedElsewhere, words */

const SVG = "http://www.w3.org/2000/svg";
const HANDLERS = ["onclick", "onsubmit", "oninput", "onchange", "onfocus", "onkeydown", "onkeyup", "onpointermove", "onpointerleave"];

/** An element. `props` holds attributes and handlers; `null`, `false` and absent children are left out. */
function h(tag, props = {}, ...children) {
  return build(document.createElement(tag), props, children);
}

/** The same for SVG. */
function svg(tag, props = {}, ...children) {
  return build(document.createElementNS(SVG, tag), props, children);
}

function build(element, props, children) {
  for (const [name, value] of Object.entries(props)) {
    if (HANDLERS.includes(name)) element[name] = value;
    else if (value === true) element.setAttribute(name, "");
    else if (value !== null && value !== undefined && value !== false) element.setAttribute(name, value);
  }
  element.append(...nodes(children));
  return element;
}

/** Elements and texts, from any nesting of them. */
function nodes(children) {
  const present = [children].flat(Infinity).filter((child) => child !== null && child !== undefined && child !== false);
  return present.map((child) => (child instanceof Node ? child : document.createTextNode(child.rawJSON ?? child)));
}

/**
 * Makes the children of `parent` equal to `wanted`, and keeps every element that can stay. So nobody loses the focus,
 * the scroll position or a half-written text when new data arrives. Elements of a list are matched by `data-key`.
 * Elements with the same key are matched in their order.
 */
function patch(parent, wanted) {
  const keyed = new Map();
  for (const child of parent.children) {
    if (!keyed.has(child.dataset.key)) keyed.set(child.dataset.key, []);
    keyed.get(child.dataset.key).push(child);
  }
  wanted.forEach((next, at) => {
    const place = parent.childNodes[at] ?? null;
    const old = next.dataset?.key === undefined ? place : keyed.get(next.dataset.key)?.shift();
    if (!old || old.nodeName !== next.nodeName || old.dataset?.key !== next.dataset?.key) {
      parent.insertBefore(next, place);
      return;
    }
    if (old !== place) parent.insertBefore(old, place);
    update(old, next);
  });
  while (parent.childNodes.length > wanted.length) parent.lastChild.remove();
}

function update(old, next) {
  if (old.nodeType === Node.TEXT_NODE) {
    // Screen readers announce a text that is written again.
    if (old.data !== next.data) old.data = next.data;
    return;
  }
  if (old.hasAttribute("checked") !== next.hasAttribute("checked")) old.checked = next.checked;
  // `open` belongs to the person who opened it.
  for (const { name } of [...old.attributes]) if (name !== "open" && !next.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of next.attributes) {
    if (old.getAttribute(name) === value) continue;
    old.setAttribute(name, value);
    // An attribute is only the first value of an input.
    if (name === "value" && "value" in old) showValue(old, value);
    if (name === "selected") old.selected = true;
  }
  for (const name of HANDLERS) old[name] = next[name];
  patch(old, [...next.childNodes]);
}

/** Writing a date restarts the part that is being typed. */
function showValue(input, value) {
  const isBeingTyped = input === document.activeElement && isIncompleteDate(input);
  if (input.value !== value && !isBeingTyped) input.value = value;
}

/** While a date is being typed, it lacks a part, or has a year such as 0020. */
const isIncompleteDate = ({ type, value, validity }) => /date/.test(type) && (validity.badInput || value.startsWith("0"));

// ---- parts that several pages use

/**
 * A table whose rows become blocks on a narrow screen. A column is `[name, cell of an item, class]`; the first one is the
 * heading of its row. Classes: `number`; `end` (on the right, also in a block); `wide`; `labelled` (a block shows its name).
 */
function table(caption, items, keyOf, columns, style = "") {
  const cell = (item, column, at) => {
    const props = { class: column[2] ?? null, "data-label": column[0] };
    return at === 0 ? h("th", { scope: "row", ...props }, column[1](item)) : h("td", props, column[1](item));
  };
  const row = (item) => h("tr", { "data-key": keyOf(item) }, columns.map((column, at) => cell(item, column, at)));
  return h("table", { class: style },
    h("caption", { class: "unseen" }, caption),
    h("thead", {}, h("tr", {}, columns.map((column) => h("th", { scope: "col", class: column[2] ?? null },
      h("span", { class: column[0] === "Action" ? "unseen" : null }, column[0]))))),
    h("tbody", {}, items.map(row)));
}

const card = (title, ...children) =>
  h("section", { class: "card", "data-key": title }, h("h2", {}, title), ...children);
const badge = (text, tone = "") => h("span", { class: `badge ${tone}` }, text);
const empty = (text, hint = null) => h("div", { class: "empty" }, h("p", {}, text), hint && h("p", { class: "quiet" }, hint));
const problem = (error) => h("p", { class: "notice bad", role: "alert" }, error.message);
const facts = (entries) =>
  h("dl", { class: "facts" }, entries.filter(Boolean).map(([term, value, tone]) =>
    h("div", { "data-key": term }, h("dt", {}, term), h("dd", { class: tone ?? null }, value ?? "–"))));

/** The latest press of a button, while its work runs. */
let latestPress = null;
const wasPressedElsewhere = () => latestPress !== null && latestPress.address !== location.hash;

/** A button that changes nothing on the node; `changeButton` makes the others. It does not start its work twice. */
function button(name, act, { label = null, style = "" } = {}) {
  const onclick = async ({ currentTarget: self }) => {
    // `disabled` would take the focus away.
    if (self.getAttribute("aria-disabled") === "true") return;
    self.setAttribute("aria-disabled", "true");
    const own = (latestPress = { address: location.hash });
    try {
      await act();
    } finally {
      if (latestPress === own) latestPress = null;
      self.removeAttribute("aria-disabled");
    }
  };
  return h("button", { type: "button", class: style, "aria-label": label, onclick }, name);
}

// ---- words and figures

/** `partially_fulfilled` becomes `Partially fulfilled`. */
const words = (name) => (name.charAt(0).toUpperCase() + name.slice(1)).replaceAll("_", " ");
/** Joins texts, and makes each a whole sentence. The node's messages begin in lower case and have no full stop. */
const sentences = (...texts) => texts.filter(Boolean).map((text) =>
  text.trim().replace(/^[a-z](?=[a-z]*[ ,])/, (first) => first.toUpperCase()).replace(/(?<![.!?…]”?)$/, ".")).join(" ");
const count = (number, one, many = `${one}s`) => `${number.toLocaleString()} ${number === 1 ? one : many}`;
const figure = (number) => (number >= 100 ? Math.round(number).toLocaleString() : String(Number(number.toPrecision(3))));
const millis = (seconds) => (seconds >= 1 ? `${figure(seconds)} s` : `${figure(seconds * 1000)} ms`);

/** A time of today has no date, and one of this year no year. `precise`: with seconds. */
function time(text, precise = false) {
  if (text === null || text === undefined) return "–";
  const [at, now] = [new Date(text), new Date()];
  const year = at.getFullYear() === now.getFullYear() ? undefined : "numeric";
  const day = at.toDateString() === now.toDateString() ? {} : { year, month: "short", day: "numeric" };
  const shown = at.toLocaleString(undefined, { ...day, hour: "numeric", minute: "2-digit", ...(precise && { second: "2-digit" }) });
  return h("time", { datetime: text, title: at.toLocaleString(undefined, { dateStyle: "full", timeStyle: "long" }) }, shown);
}

function duration(seconds) {
  const [days, hours, minutes] = [seconds / 86400, (seconds % 86400) / 3600, (seconds % 3600) / 60].map(Math.floor);
  if (days > 0) return `${days} d ${hours} h`;
  if (hours > 0) return `${hours} h ${minutes} min`;
  return minutes > 0 ? `${minutes} min ${Math.floor(seconds % 60)} s` : `${Math.floor(seconds)} s`;
}
