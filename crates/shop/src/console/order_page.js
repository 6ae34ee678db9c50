// One order: its customer, its lines and sums, and its parcels and refunds.

/* global addressFacts, call, card, disputeText, disputeTone, facts, h, itemList, linesOf, link, money, orderActions, readTimeline */
/* global attentionText, productNames, reasonText, showTimeline, statusBadge, table, time, trackingButton, undoButton */
/* global sandboxBadge, undoPaymentButton, withNames, words */
/* exported orderHead, readOrder, showOrder */

async function readOrder(id) {
  const [order, timeline] = await Promise.all([call("GET /v1/orders/{id}", { id }), readTimeline(id)]);
  const payment = order.payment_id === undefined ? null : await call("GET /v1/payments/{id}", { id: order.payment_id }).catch((error) => {
    // The payment begins once the stock is reserved.
    if (error.status === 404) return null;
    throw error;
  });
  return { order, payment, timeline };
}

function orderHead(order) {
  return {
    above: h("a", { href: link(["orders"]) }, "Orders"),
    title: `${order.number} · ${money(order.total)}`,
    beside: [statusBadge(order.status), sandboxBadge(order)],
    below: [h("span", { class: "code" }, order.id), " · ", time(order.created_at)],
    actions: orderActions(order),
  };
}

function showOrder({ order, payment, timeline }) {
  return [
    order.attention && h("p", { class: "notice bad", "data-key": "attention" }, h("b", {}, "Needs attention: "), attentionText(order)),
    customerCard(order),
    card("Items", lineTable(order), totals(order)),
    h("div", { class: "columns", "data-key": "columns" },
      card("Timeline", showTimeline(order, timeline)),
      h("div", { class: "stack" }, parcelCard(order), paymentCard(order), creditCard(order), refundCard(order), detailCard(order, payment))),
  ];
}

function customerCard(order) {
  const { customer_id, email } = order;
  return card("Customer", facts([
    ["Customer id", h("a", { href: link(["orders"], { find: customer_id }) }, customer_id)],
    email && ["E-mail", h("a", { href: `mailto:${encodeURIComponent(email).replace("%40", "@")}` }, email)],
    ...addressFacts(order),
  ]));
}

function lineTable(order) {
  const lines = linesOf(order);
  const price = (amount) => money({ amount, currency: order.currency });
  const units = (name, key) => [name, (line) => line[key].toLocaleString(), "number labelled"];
  return table("Items", lines, (line) => line.sku, [
    ["Product", (line) => [h("b", {}, line.name ?? line.sku), line.name && h("small", {}, line.sku), line.stocked === false && h("small", {}, "Needs no stock")], "wide"],
    units("Shipped", "shipped"),
    units("Left to ship", "left"),
    order.cancellations.length > 0 && units("Cancelled", "cancelled"),
    order.returns.length > 0 && units("Returned", "returned"),
    ["Price", (line) => `${line.quantity.toLocaleString()} × ${price(line.unit_price)}`, "number labelled"],
    ["Amount", (line) => price(line.quantity * line.unit_price), "number labelled"],
  ].filter(Boolean));
}

function totals(order) {
  const row = (name, amount, style = null) => h("div", { class: style }, h("dt", {}, name), h("dd", {}, money({ amount, currency: order.currency })));
  const names = productNames(order);
  return h("dl", { class: "totals" },
    order.adjustments.length > 0 && row("Subtotal", order.subtotal.amount),
    order.adjustments.map((line) => row(adjustmentName(names, line), line.type === "discount" ? 0 - line.amount : line.amount)),
    row("Total", order.total.amount, "sum"),
    // During an upgrade, the order can come from a node that shows no account.
    order.amount_paid && accountRows(order).map((entry) => row(...entry)));
}

/** The server's account of an order, as `[name, minor units, class]`. */
function accountRows(order) {
  const [paid, credited, refunded, lost, owed] =
    [order.amount_paid, order.amount_credited, order.refunded, order.amount_lost, order.amount_owed].map((part) => part?.amount ?? 0);
  return [
    credited > 0 && ["Credited", -credited],
    refunded + lost > 0 && ["Paid", paid],
    refunded > 0 && ["Refunded", -refunded],
    lost > 0 && ["Lost in a dispute", -lost],
    ["Net paid", paid - refunded - lost, "sum"],
    order.amount_due && ["Due", order.amount_due.amount, "sum"],
    owed > 0 && ["Owed to the customer", owed, "sum"],
  ].filter(Boolean);
}

function adjustmentName(names, { type, name, sku, on, included }) {
  const subject = sku === undefined ? on : (names.get(sku) ?? sku);
  return [name ?? words(type), subject && h("span", { class: "quiet" }, ` on ${subject}`), included && " (included)"];
}

function parcelCard(order) {
  return order.fulfillments.length > 0 && card("Parcels", table("Parcels", order.fulfillments, (parcel) => parcel.id, [
    ["Items", (parcel) => [itemList(withNames(order, parcel.items)), parcel.tracking && h("small", {}, `Tracking ${parcel.tracking}`)]],
    ["Shipped", (parcel) => [time(parcel.created_at), trackingButton(order, parcel), undoButton(order, parcel)].map((part) => h("div", {}, part)), "number end"],
  ]));
}

function paymentCard(order) {
  const { payments = [] } = order;
  return payments.length > 0 && card("Payments", table("Payments", payments, (payment) => payment.id, [
    ["Recorded", (payment) => [time(payment.created_at), h("small", {}, payment.reference)]],
    ["Amount", (payment) => [h("div", {}, money(payment.amount)), undoPaymentButton(order, payment)], "number end"],
  ]));
}

function creditCard({ credits = [] }) {
  return credits.length > 0 && card("Credits", table("Credits", credits, (credit) => credit.created_at, [
    ["Given", (credit) => [time(credit.created_at), h("small", {}, credit.reason)]],
    ["Amount", (credit) => money(credit.amount), "number end"],
  ]));
}

function refundCard(order) {
  const ofItems = (kind) => (back) => ({
    ...back, amount: back.refund, status: back.refund_status, what: `${kind}: ${itemList(withNames(order, back.items))}`,
    notes: [back.refund_shipping && "With shipping", back.restock === false && "Not put back into stock"],
  });
  const all = [
    ...order.returns.map(ofItems("Returned")), ...order.cancellations.map(ofItems("Cancelled")),
    ...order.refunds.map((refund) => ({ ...refund, what: "Without a return", notes: [] })),
  ].sort((a, b) => Date.parse(a.created_at) - Date.parse(b.created_at));
  return all.length > 0 && card("Refunds", table("Refunds", all, (refund) => refund.id, [
    ["For", (refund) => [refund.what, h("small", {}, [...refund.notes, refund.reason].filter(Boolean).join(" · "))]],
    ["Amount", (refund) => [h("div", {}, money(refund.amount)), statusBadge(refund.status)], "number end"],
  ]));
}

function detailCard(order, payment) {
  const paymentStatus = `${words(order.payment_status)}${order.payment === "external" ? ", outside the gateway" : ""}`;
  return card("Details", facts([
    ["Payment", payment === null ? paymentStatus : h("a", { href: link(["payments", payment.id]) }, paymentStatus)],
    ["Shipping", words(order.fulfillment_status)],
    order.reservation && ["Reservation", h("span", { class: "code" }, order.reservation)],
    payment?.dispute && ["Dispute", disputeText(payment.dispute), disputeTone(payment.dispute)],
    order.reason && ["Reason", [reasonText(order.reason), h("small", {}, order.reason.detail)]],
    ...Object.entries(order.metadata),
  ]));
}
