// Payments: those of orders and standalone ones, each with its refunds and its dispute.

/* global addPage, badge, call, card, empty, facts, filters, h, link, money, PAGE, pager, statusBadge, statusChoice */
/* global sandboxBadge, table, time, words */
/* exported disputeText, disputeTone */

const PAYMENT_STATUSES = [
  "authorizing", "requires_action", "authorized", "capturing", "captured", "declined", "voided", "authorization_expired", "unknown",
];

addPage({
  path: "payments", group: "Shop", name: "Payments", icon: "M3 3.5h10a1 1 0 0 1 1 1v7a1 1 0 0 1-1 1H3a1 1 0 0 1-1-1v-7a1 1 0 0 1 1-1ZM2 6.5h12M4.5 10h2",
  load: ([id], { status, after }) => (id === undefined
    ? call("GET /v1/payments", { query: { status, limit: PAGE, starting_after: after } })
    : call("GET /v1/payments/{id}", { id })),
  head: (payment, [id]) => id !== undefined && {
    above: h("a", { href: link(["payments"]) }, "Payments"),
    title: payment.amount ? `Payment of ${money(payment.amount)}` : "Payment",
    beside: paymentBadges(payment),
    below: [h("span", { class: "code" }, payment.id), " · ", time(payment.created_at)],
  },
  show: (data, [id], query) => (id === undefined ? showPayments(data, query) : showPayment(data)),
});

/** A payment that was voided before it began has no amounts. */
const moneyIfAny = (amount) => (amount ? money(amount) : "–");
const orderLink = (id) => h("a", { href: link(["orders", id]), class: "id" }, id);
const disputeText = ({ status, reason, amount }) => [words(status), words(reason), amount && money(amount)].filter(Boolean).join(" · ");
const disputeTone = ({ status }) => (status === "won" ? "good" : "bad");

function paymentBadges({ status, dispute, refunds, sandbox }) {
  const stuck = refunds.findLast((refund) => ["failed", "unknown"].includes(refund.status));
  return [statusBadge(status), sandboxBadge({ sandbox }), dispute && [" ", badge(`Dispute ${dispute.status}`, disputeTone(dispute))], stuck && [" ", badge(stuck.status === "failed" ? "A refund failed" : "A refund has no answer", "warn")]];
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
        ["Payment", (payment) => h("a", { href: link(["payments", payment.id]), class: "id" }, payment.id)],
        ["Order", (payment) => (payment.order_id ? orderLink(payment.order_id) : "–"), "labelled"],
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
  const lost = dispute?.status === "lost" ? (dispute.amount?.amount ?? Infinity) : 0;
  return [
    dispute && h("p", { class: `notice ${disputeTone(dispute)}`, "data-key": "dispute" }, h("b", {}, "Dispute: "), disputeText(dispute)),
    card("Details", facts([
      payment.order_id && ["Order", orderLink(payment.order_id)],
      ["Captured", moneyIfAny(captured)],
      ["Refunded", moneyIfAny(refunded)],
      ["Net paid", moneyIfAny(captured && { ...captured, amount: Math.max(0, captured.amount - refunded.amount - lost) })],
      ["Payment method", payment.payment_method],
      payment.gateway_reference && ["Payment at the gateway", payment.gateway_reference],
      payment.gateway_customer && ["Customer at the gateway", payment.gateway_customer],
      payment.in_progress && ["Waits for the gateway to", words(payment.in_progress)],
      payment.expires_at && ["Can be captured until", time(payment.expires_at)],
      payment.reason && ["Reason", payment.reason],
      ...Object.entries(payment.metadata),
    ])),
    refunds.length > 0 && card("Refunds", table("Refunds", refunds, (refund) => refund.id, [
      ["Refund", (refund) => h("span", { class: "code" }, refund.id), "wide"],
      ["Status", (refund) => [statusBadge(refund.status), h("small", {}, refund.reason)]],
      ["Amount", (refund) => moneyIfAny(refund.amount), "number end"],
      ["Requested", (refund) => time(refund.created_at), "number end"],
    ])),
  ];
}
