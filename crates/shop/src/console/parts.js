// Parts that several of the shop's pages use.

/* global ask, badge, download, h, link, words */
/* exported askToExport, checkbox, choice, filters, itemList, PAGE, pager, statusBadge, statusChoice */

const PAGE = 25;

const TONES = {
  confirmed: "accent", partially_fulfilled: "accent", authorized: "accent",
  fulfilled: "good", captured: "good", succeeded: "good",
  backordered: "warn", compensating: "warn", requires_action: "warn",
  rejected: "bad", needs_attention: "bad", declined: "bad", failed: "bad", unknown: "bad", unresolved: "bad",
};

/** The status of an order, a payment or a refund. */
const statusBadge = (status) => badge(words(status), TONES[status]);

const itemList = (items) => items.map((item) => `${item.quantity} × ${item.name ?? item.sku}`).join(", ");

/** A labelled list to choose from. `options` holds pairs of value and name. */
function choice(label, name, options, chosen) {
  return h("label", { class: "field" }, h("span", {}, label),
    h("select", { name }, options.map(([value, text]) => h("option", { value, selected: value === chosen }, text))));
}

const statusChoice = (statuses, chosen) =>
  choice("Status", "status", [["", "Any"], ...statuses.map((status) => [status, words(status)])], chosen);

function checkbox(label, name, props = {}) {
  return h("label", { class: "check" }, h("input", { type: "checkbox", name, ...props }), h("span", {}, label));
}

/** The form above a list. `apply` gets its values after each change. */
function filters(apply, ...children) {
  const changed = (event) => {
    event.preventDefault();
    apply(Object.fromEntries(new FormData(event.currentTarget)));
  };
  return h("form", { class: "filters", role: "search", "data-key": "filters", onsubmit: changed, onchange: changed },
    children, h("button", { class: "unseen", tabindex: -1 }, "Find"));
}

/** Links to the first page of a list and to the next one. `next` is the last entry of this page, if more follow. */
function pager(path, query, next, [firstName, nextName]) {
  return h("p", { class: "actions", "data-key": "more" },
    query.after && h("a", { href: link([path], { ...query, after: "" }) }, firstName),
    next && h("a", { href: link([path], { ...query, after: next }) }, nextName));
}

/** Asks for the format, and saves a table. `queryOf(form)` returns the filters. */
function askToExport({ name, route, content, queryOf = () => ({}) }) {
  ask({
    title: `Export ${name}`, confirm: "Download",
    content: [content, choice("Format", "format", [["csv", "CSV, for a spreadsheet"], ["jsonl", "JSON Lines, for programs"]], "csv")],
    act: (form) => download(route, { ...queryOf(form), format: form.get("format") }, `${name}.${form.get("format")}`),
  });
}
