// The list of orders: search, filters and export.

/* global askToExport, attempt, button, call, choice, empty, field, filters, h, itemList, leftToShip, link, money, PAGE */
/* global pager, sandboxBadge, statusBadge, statusChoice, table, time, withNames, words */
/* exported findOrders, orderListHead, showOrders */

const ORDER_STATUSES = [
  "pending", "backordered", "reserved", "authorized", "confirmed", "partially_fulfilled", "fulfilled",
  "partially_returned", "returned", "rejected", "expired", "compensating", "cancelled", "needs_attention",
];

/** The server's work lists, by their names in the address. */
const WORK_LISTS = new Map([
  ["to_ship", { name: "To ship", filter: { to_ship: true }, none: "Nothing is left to ship." }],
  ["unpaid", { name: "Unpaid", filter: { payment_status: "due" }, none: "No order is unpaid." }],
]);

/** Lists that staff work through. */
const TABS = [
  { name: "All" },
  ...[...WORK_LISTS].map(([list, { name }]) => ({ name, list })),
  { name: "Partly shipped", status: "partially_fulfilled" },
  { name: "Waiting for stock", status: "backordered" },
  { name: "Needs attention", status: "needs_attention" },
];

/** The parameters that a search text is tried as: their names for people, and the texts that they can match. */
const SEARCHES = {
  number: { name: "Order number", pattern: /^#?[0-9a-z]{5}-[0-9a-z]{1,5}$/i },
  customer_id: { name: "Customer", pattern: /./ },
  email: { name: "E-mail", pattern: /@/ },
  sku: { name: "SKU", pattern: /./ },
};

/** Without a maximum, a browser takes a year of six digits. */
const LAST_DAY = "9999-12-31";

/** A page of orders. `matched` names the parameters under which the search text was found. */
async function findOrders(query) {
  const find = query.find?.trim() ?? "";
  const common = { ...filtersOf(query), limit: PAGE, starting_after: query.after };
  if (find === "") return { ...(await readOrders(common)), matched: [] };
  if (find.startsWith("ord_")) {
    const { value, error } = await attempt(call("GET /v1/orders/{id}", { id: find }));
    if (value !== undefined) return { data: [value], has_more: false, matched: [] };
    if (error.status !== 404) throw error;
  }
  const names = Object.keys(SEARCHES).filter((name) => SEARCHES[name].pattern.test(find));
  const pages = await Promise.all(names.map((name) => readOrders({ ...common, [name]: find }).catch((error) => {
    // For example, the text is too long for a SKU.
    if (error.problem?.errors?.[0]?.field === name) return { data: [], has_more: false };
    throw error;
  })));
  return { ...mergePages(pages), matched: names.filter((_, at) => pages[at].data.length > 0) };
}

/** One page. The search continues if the server's time has ended before the first match. */
function readOrders(query) {
  return call("GET /v1/orders", { query }).catch((error) => {
    const last = error.problem?.starting_after;
    return last === undefined || last === query.starting_after ? Promise.reject(error) : readOrders({ ...query, starting_after: last });
  });
}

function filtersOf({ list, status, from, to }) {
  const midnight = (day, later) => {
    const at = new Date(`${day}T00:00`);
    at.setDate(at.getDate() + later);
    return at.toISOString();
  };
  return { ...WORK_LISTS.get(list)?.filter, status, created_after: from && midnight(from, 0), created_before: to && midnight(to, 1) };
}

/** One page in the server's order. It ends with the first page that has more, so the next one skips no order. */
function mergePages(pages) {
  const unique = new Map(pages.flatMap((page) => page.data).map((order) => [order.id, order]));
  const all = [...unique.values()].sort((a, b) => Date.parse(b.created_at) - Date.parse(a.created_at) || (a.id < b.id ? -1 : 1));
  const ends = pages.filter((page) => page.has_more).map((page) => all.findIndex((order) => order.id === page.data.at(-1).id) + 1);
  return { data: all.slice(0, Math.min(PAGE, ...ends)), has_more: ends.length > 0 || all.length > PAGE };
}

function showOrders({ data, has_more }, query) {
  const { list = "", find = "", status = "", from = "", to = "" } = query;
  const isFiltered = [find, status, from, to].some(Boolean);
  const search = (asked) => {
    location.hash = link(["orders"], { list, ...asked, find: asked.find.trim() });
  };
  const tab = ({ name, ...of }) => {
    const isCurrent = list === "" ? of.list === undefined && (of.status ?? "") === status : of.list === list;
    return h("a", { href: link(["orders"], { ...query, list: of.list, status: of.status, after: "" }), "aria-current": isCurrent ? "page" : null }, name);
  };
  return [
    h("nav", { class: "tabs", "aria-label": "Lists", "data-key": "tabs" }, TABS.map(tab)),
    filters(search,
      field("Customer or order number", "find", { type: "search", value: find, placeholder: "Customer, e-mail, SKU or order number" }),
      statusChoice(ORDER_STATUSES, status),
      field("From", "from", { type: "date", value: from, max: LAST_DAY }), field("To", "to", { type: "date", value: to, max: LAST_DAY }),
      isFiltered && h("a", { href: link(["orders"], { list }) }, "Clear")),
    h("div", { "data-key": "orders" }, data.length === 0 ? noOrders(query, isFiltered) : orderTable(data, list)),
    pager("orders", query, has_more && data.at(-1).id, ["Newest orders", "Older orders"]),
  ];
}

function noOrders({ list, find, after }, isFiltered) {
  if (after) return empty("This list has no older orders.");
  if (isFiltered) return empty("No order matches.", find && "Enter a whole customer id, e-mail address, SKU or order number.");
  return empty(WORK_LISTS.get(list)?.none ?? "No orders yet.", "New orders appear here by themselves.");
}

function orderTable(orders, list) {
  return table("Orders, newest first", orders, (order) => order.id, [
    ["Order", (order) => h("a", { href: link(["orders", order.id]), class: "id" }, order.number)],
    ["Customer", (order) => [h("span", { class: "line" }, order.customer_id), order.email && h("small", { class: "line" }, order.email)], "medium"],
    list === "to_ship" ? ["Left to ship", (order) => itemLine(leftToShip(order)), "wide"] : ["Items", orderedItems, "wide"],
    ["Status", (order) => [statusBadge(order.status), moneyNotes(order).map((note) => [" ", statusBadge(note)]), sandboxBadge(order)]],
    ["Total", (order) => money(order.total), "number end"],
    list === "unpaid" && ["Due", (order) => order.amount_due && money(order.amount_due), "number labelled"],
    ["Placed", (order) => time(order.created_at), "number end"],
  ].filter(Boolean), "linked");
}

/** The line can be narrower than its text, so the number of lines is shown below it. */
const itemLine = (items) => [h("span", { class: "line" }, itemList(items, 10)), items.length > 1 && h("small", {}, `${items.length.toLocaleString()} lines`)];

function orderedItems(order) {
  const cancelled = withNames(order, order.cancellations.flatMap((part) => part.items));
  return [itemLine(order.items), cancelled.length > 0 && h("small", { class: "line" }, `Cancelled: ${itemList(cancelled, 10)}`)];
}

/** The facts about an order's money that its status does not show. */
function moneyNotes({ payment_status, amount_lost }) {
  return [["due", "refunded", "partially_refunded"].includes(payment_status) && payment_status, amount_lost?.amount > 0 && "dispute_lost"].filter(Boolean);
}

function orderListHead({ data, matched }, query) {
  // An order that was found by its id has no filter that an export could use.
  const canExport = data.length > 0 && (matched.length > 0 || !query.find?.trim());
  return { actions: canExport && button("Export", () => askToExportOrders(matched, query)) };
}

function askToExportOrders(matched, query) {
  const find = query.find?.trim();
  const list = WORK_LISTS.get(query.list);
  const chosen = [list && `List: ${list.name}.`, query.status && `Status: ${words(query.status)}.`, query.from && `From ${query.from}.`, query.to && `To ${query.to}.`];
  askToExport({
    name: "orders", route: "GET /v1/orders/export", format: "excel",
    content: [
      h("p", {}, [find, ...chosen].some(Boolean) ? ["The file has all orders that match.", ...chosen].filter(Boolean).join(" ") : "The file has all orders."),
      find && choice("Search", "by", matched.map((name) => [name, `${SEARCHES[name].name}: ${find}`]), matched[0]),
      choice("Rows", "rows", [["orders", "One for each order"], ["lines", "One for each line of an order"]], "orders"),
    ].filter(Boolean),
    queryOf: (form) => ({ ...filtersOf(query), rows: form.get("rows"), ...(find && { [form.get("by")]: find }) }),
  });
}
