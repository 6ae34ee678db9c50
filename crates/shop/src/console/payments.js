// Payments: those of orders and standalone ones, each with its refunds and its dispute.

/* global addPage, attempt, badge, call, card, empty, facts, filters, h, link, money, orderName, PAGE, pager, sandboxBadge */
/* global statusBadge, statusChoice, table, time, words */
/* exported disputeText, disputeTone */

const PAYMENT_STATUSES = [
  "authorizing", "requires_action", "authorized", "capturing", "captured", "declined", "voided", "authorization_expired", "unknown",
];

addPage({
  path: "payments", group: "Shop", name: "Payments", icon: "M3 3.5h10a1 1 0 0 1 1 1v7a1 1 0 0 1-1 1H3a1 1 0 0 1-1-1v-7a1 1 0 0 1 1-1ZM2 6.5h12M4.5 10h2",
  load: async ([id], { status, after }, before) => {
    if (id !== undefined) return withOrder(await call("GET /v1/payments/{id}", { id }), [before]);
    const page = await call("GET /v1/payments", { query: { status, limit: PAGE, starting_after: after } });
    return { ...page, data: await Promise.all(page.data.map((payment) => withOrder(payment, before?.data ?? []))) };
  },
  head: (payment, [id]) => id !== undefined && {
    above: h("a", { href: link(["payments"]) }, "Payments"),
    title: payment.amount ? `Payment of ${money(payment.amount)}` : "Payment",
    beside: paymentBadges(payment),
    below: [h("span", { class: "code" }, payment.id), " · ", time(payment.created_at)],
  },
  show: (data, [id], query) => (id === undefined ? showPayments(data, query) : showPayment(data)),
});

/** Adds the `order` of a payment, if it has one that can be read. A payment of the last load keeps its order while nothing can change. */
async function withOrder(payment, loaded) {
  const known = loaded.find((one) => one?.id === payment.id && one.version === payment.version);
  if (payment.order_id === undefined || (known?.order && !hasHadTrouble(payment))) return known ?? payment;
  return { ...payment, order: (await attempt(call("GET /v1/orders/{id}", { id: payment.order_id }))).value };
}

/** A payment that was voided before it began has no amounts. */
const moneyIfAny = (amount) => (amount ? money(amount) : "–");
const orderOf = ({ order, order_id }) => order_id && orderName(order ?? { id: order_id });
const disputeText = ({ status, reason, amount }) => [words(status), words(reason), amount && money(amount)].filter(Boolean).join(" · ");
const disputeTone = ({ status }) => (status === "won" ? "good" : "bad");

/** The refund of a cancelled order is not among `refunds`. If it fails, the captured payment has a `reason`. */
const hasFailedRefund = ({ status, reason, refunds }) => refunds.some((refund) => refund.status === "failed") || (status === "captured" && reason !== undefined);
const hasHadTrouble = (payment) => hasFailedRefund(payment) || payment.dispute !== undefined;

/** True if a refund has failed, and nothing has made up for it. An order knows that. Otherwise, a later refund of the same amount does. */
function lacksRefund(payment) {
  const { order, refunds, captured, refunded } = payment;
  if (!hasFailedRefund(payment) || refunded.amount === captured.amount) return false;
  if (order !== undefined) {
    const statuses = [...order.returns, ...order.cancellations, ...order.refunds].map((back) => back.refund_status ?? back.status);
    return order.status === "needs_attention" && order.amount_owed?.amount > 0 && (order.reason !== undefined || statuses.includes("declined"));
  }
  const isRepeated = (refund, at) => refunds.slice(at + 1).some((later) => later.amount.amount === refund.amount.amount);
  return refunds.some((refund, at) => refund.status === "failed" && !isRepeated(refund, at));
}

function paymentBadges(payment) {
  const { status, dispute, refunds } = payment;
  const notes = [
    dispute && badge(`Dispute ${dispute.status}`, disputeTone(dispute)),
    lacksRefund(payment) && badge("A refund failed", "warn"),
    refunds.some((refund) => refund.status === "unknown") && badge("A refund has no answer", "warn"),
  ];
  return [statusBadge(status), sandboxBadge(payment), notes.filter(Boolean).map((note) => [" ", note])];
}

/** The minor units that the customer's bank has taken back. A payment shows only one of its disputes, and its order has their sum. */
function lostOf({ order, dispute, captured }) {
  if (dispute === undefined) return 0;
  return order?.amount_lost?.amount ?? (dispute.status === "lost" ? (dispute.amount ?? captured).amount : 0);
}

function showPayments({ data, has_more }, query) {
  const { status = "", after } = query;
  const search = (asked) => {
    location.hash = link(["payments"], asked);
  };
  return [
    filters(search, statusChoice(PAYMENT_STATUSES, status)),
    h("div", { "data-key": "payments" }, data.length === 0
      ? empty(status || after ? "No payment matches." : "No payments yet.")
      : table("Payments, newest first", data, (payment) => payment.id, [
        ["Payment", (payment) => h("a", { href: link(["payments", payment.id]), class: "code" }, payment.id)],
        ["Order", (payment) => orderOf(payment) ?? "–", "labelled"],
        ["Status", (payment) => [paymentBadges(payment), h("small", {}, payment.reason)]],
        ["Amount", (payment) => moneyIfAny(payment.amount), "number end"],
        ["Refunded", (payment) => moneyIfAny(payment.refunded?.amount > 0 && payment.refunded), "number labelled"],
        ["Created", (payment) => time(payment.created_at), "number end"],
      ])),
    pager("payments", query, has_more && data.at(-1).id, ["Newest payments", "Older payments"]),
  ];
}

function showPayment(payment) {
  const { captured, refunded, dispute, refunds } = payment;
  const lost = lostOf(payment);
  return [
    dispute && h("p", { class: `notice ${disputeTone(dispute)}`, "data-key": "dispute" }, h("b", {}, "Dispute: "), disputeText(dispute)),
    card("Details", facts([
      payment.order_id && ["Order", orderOf(payment)],
      payment.order_id && ["Order id", h("a", { href: link(["orders", payment.order_id]), class: "code" }, payment.order_id)],
      ["Captured", moneyIfAny(captured)],
      ["Refunded", moneyIfAny(refunded)],
      lost > 0 && ["Lost in a dispute", money({ ...captured, amount: lost })],
      ["Net paid", moneyIfAny(captured && { ...captured, amount: captured.amount - refunded.amount - lost })],
      ["Payment method", payment.payment_method],
      payment.gateway_reference && ["Payment at the gateway", payment.gateway_reference],
      payment.gateway_customer && ["Customer at the gateway", payment.gateway_customer],
      payment.in_progress && ["Waits for the gateway to", words(payment.in_progress)],
      payment.expires_at && ["Can be captured until", time(payment.expires_at)],
      payment.reason && ["Reason", payment.reason],
      ...Object.entries(payment.metadata),
    ])),
    refunds.length > 0 && card("Refunds", table("Refunds", refunds, (refund) => refund.id, [
      ["Refund", (refund) => [h("span", { class: "code" }, refund.id), refund.id.startsWith("outside_") && h("small", {}, "Paid back outside the gateway")], "wide"],
      ["Status", (refund) => [statusBadge(refund.status), h("small", {}, refund.reason)]],
      ["Amount", (refund) => moneyIfAny(refund.amount), "number end"],
      ["Requested", (refund) => time(refund.created_at), "number end"],
    ])),
  ];
}
