// Adds the page of orders, their chart, and the orders that do not go on.

/* global addChart, addConcern, addPage, badge, figure, findOrders, h, link, LIST_MAX, moreCases, orderHead, orderListHead */
/* global attentionText, readList, readOrder, showOrder, showOrders, words */

addPage({
  path: "orders", group: "Shop", name: "Orders", icon: "M3 5h10l.8 8.8H2.2L3 5ZM5.5 7V4.6a2.5 2.5 0 0 1 5 0V7",
  load: ([id], query) => (id === undefined ? findOrders(query) : readOrder(id)),
  follow: ([id]) => (id === undefined ? undefined : { route: "GET /v1/orders/{id}/events", id }),
  head: (data, [id], query) => (id === undefined ? orderListHead(data, query) : orderHead(data.order)),
  show: (data, [id], query) => (id === undefined ? showOrders(data, query) : showOrder(data)),
});

addChart({
  title: "Orders per second",
  shown: figure,
  least: 1,
  series: [{ name: "Placed", counter: (name, labels) => name === "quorate_http_requests_total" && labels.route === "/v1/orders" && labels.status === "201" }],
});

/** Work that takes longer than this is shown. */
const STUCK_MS = 120_000;

const isStuck = (saga) => Date.now() - Date.parse(saga.since) > STUCK_MS && !saga.waits_for.every((step) => ["supply", "customer"].includes(step));

addConcern({
  name: "Orders and payments", none: "Every order makes progress.",
  load: async () => {
    const isOtherCase = (saga) => saga.status !== "needs_attention" && (saga.needs_attention || isStuck(saga));
    const [held, others] = await Promise.all([
      readList("GET /admin/v1/sagas", { query: { status: "needs_attention" } }, { most: LIST_MAX }),
      readList("GET /admin/v1/sagas", {}, { keep: isOtherCase, most: LIST_MAX }),
    ]);
    return [
      ...held.data.map(sagaCase), ...moreCases(held, "orders that need attention", link(["orders"], { status: "needs_attention" })),
      ...others.data.map(sagaCase), ...moreCases(others, "orders and payments in progress"),
    ];
  },
});

function sagaCase(saga) {
  return {
    key: saga.id, since: saga.since,
    what: saga.type === "order" ? h("a", { href: link(["orders", saga.id]), class: "id" }, saga.id) : `${words(saga.type)} ${saga.id}`,
    why: [saga.needs_attention ? badge("Needs attention", "bad") : badge("Slow", "warn"), " ", saga.reason ? attentionText({ attention: saga.reason }) : `Waits for ${saga.waits_for.map((step) => words(step).toLowerCase()).join(", ")}.`],
    actions: saga.type === "order" && h("a", { href: link(["orders", saga.id]) }, "Open"),
  };
}
