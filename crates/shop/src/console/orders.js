// Adds the page of orders, their chart, and the orders and payments that do not go on.

/* global addChart, addConcern, addPage, attempt, attentionText, badge, call, count, figure, findOrders, h, link, LIST_MAX, moreCases */
/* global oldest, openLink, orderHead, orderListHead, orderName, readList, readOrder, sentences, showOrder, showOrders, words */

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


/** A job that got no answer from the gateway. Its payment asks again by itself, so a retry of the dead letter is never needed. */
const isGatewayLetter = (work) => work.given_up_at !== undefined && work.kind === "task" && work.entity.entity_type === "payment";
/** Maximum number of those dead letters that a refresh reads. */
const GATEWAY_LETTERS_MAX = 1000;

addConcern({
  name: "Orders and payments", none: "Every order makes progress.", claims: isGatewayLetter,
  load: async () => {
    const isOtherCase = (saga) => saga.status !== "needs_attention" && (saga.needs_attention || isStuck(saga));
    const [held, others, unanswered] = await Promise.all([
      readList("GET /admin/v1/sagas", { query: { status: "needs_attention" } }, { most: LIST_MAX }),
      readList("GET /admin/v1/sagas", {}, { keep: isOtherCase, most: LIST_MAX }),
      readUnanswered(),
    ]);
    // Each order has one case, with the most exact reason.
    const cases = Map.groupBy([...held.data.map(sagaCase), ...unanswered.data, ...others.data.map(sagaCase)], (one) => one.key);
    return [
      ...cases.values().map(([first]) => first),
      ...moreCases(held, "orders that need attention", link(["orders"], { status: "needs_attention" })),
      ...moreCases(unanswered, "payments without an answer"), ...moreCases(others, "orders and payments in progress"),
    ];
  },
});

const paymentName = (id) => ["Payment ", h("a", { href: link(["payments", id]), class: "code" }, id)];

function sagaCase(saga) {
  const { id, type, reason } = saga;
  const waits = `Waits for ${saga.waits_for.map((step) => words(step).toLowerCase()).join(", ")}.`;
  const names = { order: () => orderName(saga), payment: () => paymentName(id), reservation: () => `Reservation ${id}` };
  return {
    key: id, since: saga.since, what: names[type](),
    why: saga.needs_attention ? [badge("Needs attention", "bad"), " ", attentionText({ attention: reason ?? waits })]
      : [badge("Slow", "warn"), " ", waits, h("small", {}, sentences(reason))],
    actions: type !== "reservation" && openLink(`${type}s`, id),
  };
}

/** The cases of the payments that have dead letters and still wait for the gateway. The shop discards the letters of the others. */
async function readUnanswered() {
  const letters = await readList("GET /admin/v1/dead-letters", {}, { keep: isGatewayLetter, most: GATEWAY_LETTERS_MAX });
  const byPayment = [...Map.groupBy(letters.data, (letter) => letter.entity.id)];
  const cases = await Promise.all(byPayment.slice(0, LIST_MAX).map(([id, own]) => unansweredCase(id, own)));
  return { data: cases.filter(Boolean), has_more: letters.has_more || byPayment.length > LIST_MAX };
}

async function unansweredCase(id, letters) {
  const { value: payment, error } = await attempt(call("GET /v1/payments/{id}", { id }));
  if (error?.status === 404) return null;
  if (error) throw error;
  const hasRefund = payment.refunds.some(({ status }) => ["pending", "unknown"].includes(status));
  if (payment.in_progress === undefined && payment.status !== "requires_action" && !hasRefund) return null;
  const { order_id } = payment;
  const { value: order = { id: order_id } } = order_id === undefined ? {} : await attempt(call("GET /v1/orders/{id}", { id: order_id }));
  return {
    key: order_id ?? id, since: oldest(letters.map((letter) => letter.given_up_at)), what: order_id ? orderName(order) : paymentName(id),
    why: [badge("No answer", "warn"), " ", `The gateway has not answered ${count(letters.length, "job")}. The shop asks again by itself.`,
      h("small", {}, sentences(letters.at(-1).error.split("\n")[0]))],
    actions: openLink("payments", id),
  };
}
