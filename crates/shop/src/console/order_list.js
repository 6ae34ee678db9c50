// The list of orders: search, filters and export.

/* global askToExport, attempt, button, call, choice, empty, field, filters, h, itemList, leftToShip, link, money, PAGE */
/* global pager, sandboxBadge, sentences, statusBadge, statusChoice, table, time, withNames, words */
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

/** Without a maximum, a browser takes a year of six digits. */
const LAST_DAY = "9999-12-31";

/** A page of orders. `filter` has the parameters that select them, so that an export has the same ones. */
async function findOrders(query) {
  const filter = { ...filtersOf(query), ...(await searchFor(query.find?.trim() ?? "")) };
  const page = await readOrders({ ...filter, limit: PAGE, starting_after: query.after }).catch((error) => {
    // The text is too long for any order.
    if (error.problem?.errors?.[0]?.field === "search") return { data: [], has_more: false };
    throw error;
  });
  return { ...page, filter };
}

/** The list has no filter for an id, so the order's number stands in for it. */
async function searchFor(text) {
  if (text.startsWith("ord_")) {
    const { value, error } = await attempt(call("GET /v1/orders/{id}", { id: text }));
    if (value !== undefined) return { number: value.number };
    if (error.status !== 404) throw error;
  }
  return { search: text };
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

function orderListHead({ data, filter }, query) {
  return { actions: data.length > 0 && button("Export", () => askToExportOrders(filter, query)) };
}

function askToExportOrders(filter, { find, list, status, from, to }) {
  const { timeZone } = new Intl.DateTimeFormat().resolvedOptions();
  const chosen = [
    WORK_LISTS.has(list) && `List: ${WORK_LISTS.get(list).name}`, find?.trim() && `Search: “${find.trim()}”`,
    status && `Status: ${words(status)}`, from && `From ${from}`, to && `To ${to}`,
  ];
  const lines = filter.to_ship ? "One for each line that is left to ship" : "One for each line of an order";
  askToExport({
    name: "orders", route: "GET /v1/orders/export", format: "excel",
    content: [
      h("p", {}, sentences(chosen.some(Boolean) ? "The file has all orders that match" : "The file has all orders", ...chosen)),
      h("p", { class: "quiet" }, `The time at which an order was placed is in your time zone, ${timeZone}.`),
      choice("Rows", "rows", [["orders", "One for each order"], ["lines", lines]], "orders"),
    ],
    queryOf: (form) => ({ ...filter, rows: form.get("rows"), timezone: timeZone }),
  });
}
