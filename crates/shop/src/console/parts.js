// Parts that several of the shop's pages use.

/* global ask, badge, choice, count, download, h, link, words */
/* exported askToExport, checkbox, itemList, longItemList, orderName, sandboxBadge, statusBadge, statusChoice */

const TONES = {
  confirmed: "accent", partially_fulfilled: "accent", authorized: "accent",
  fulfilled: "good", captured: "good", succeeded: "good",
  backordered: "warn", due: "warn", owed: "warn", compensating: "warn", requires_action: "warn",
  rejected: "bad", needs_attention: "bad", dispute_lost: "bad", declined: "bad", failed: "bad", unknown: "bad", unresolved: "bad",
};

/** The status of an order, a payment or a refund. */
const statusBadge = (status) => badge(words(status), TONES[status]);

/** Marks an order or a payment for which no money has moved. */
const sandboxBadge = ({ sandbox }) => sandbox && [" ", badge("Sandbox", "warn")];

/** Names the first `most` items, and counts the others. */
function itemList(items, most = Infinity) {
  const named = items.slice(0, most).map((item) => `${item.quantity} × ${item.name ?? item.sku}`).join(", ");
  return items.length > most ? `${named} and ${count(items.length - most, "more line")}` : named;
}

const LINES_SHOWN = 10;

/** All items. A long list is folded. */
function longItemList(items) {
  if (items.length <= LINES_SHOWN) return itemList(items);
  return h("details", {}, h("summary", {}, itemList(items, 3)), itemList(items.slice(3)));
}

/** The server makes an order's number from its id in the same way. */
const orderNumber = (id) => id.replace(/^ord_/, "").slice(0, 10).toUpperCase().replace(/^(.{5})(.)/, "$1-$2");

/** A link with the number of an order, and its customer if that is known. */
const orderName = ({ id, number = orderNumber(id), customer_id }) =>
  [h("a", { href: link(["orders", id]), class: "id" }, number), customer_id && h("small", {}, customer_id)];

const statusChoice = (statuses, chosen) =>
  choice("Status", "status", [["", "Any"], ...statuses.map((status) => [status, words(status)])], chosen);

function checkbox(label, name, props = {}) {
  return h("label", { class: "check" }, h("input", { type: "checkbox", name, ...props }), h("span", {}, label));
}

/** Asks for the format, and saves a table. `queryOf(form)` returns the filters. */
function askToExport({ name, route, content, format = "csv", queryOf = () => ({}) }) {
  const formats = [["excel", "CSV, for Excel"], ["csv", "CSV, for other programs"], ["jsonl", "JSON Lines"]];
  ask({
    title: `Export ${name}`, confirm: "Download",
    content: [content, choice("Format", "format", formats, format)],
    act: (form) => download(route, { ...queryOf(form), format: form.get("format") }, `${name}.${form.get("format") === "jsonl" ? "jsonl" : "csv"}`),
  });
}
