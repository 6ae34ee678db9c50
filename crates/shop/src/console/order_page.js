// One order: its customer, its lines and sums, and its parcels and refunds.

/* global call, card, disputeText, disputeTone, facts, h, itemList, linesOf, link, money, orderActions, readTimeline */
/* global attentionText, productNames, reasonText, showTimeline, statusBadge, table, time, trackingButton, undoButton, withNames, words */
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
    beside: statusBadge(order.status),
    below: [h("span", { class: "code" }, order.id), " · ", time(order.created_at)],
    actions: orderActions(order),
  };
}

function showOrder({ order, payment, timeline }) {
  return [
    order.attention && h("p", { class: "notice bad", "data-key": "attention" }, h("b", {}, "Needs attention: "), attentionText(order)),
    customerCard(order),
    card("Items", lineTable(order), totals(order, payment)),
    h("div", { class: "columns", "data-key": "columns" },
      card("Timeline", showTimeline(order, timeline)),
      h("div", { class: "stack" }, parcelCard(order), paymentCard(order), refundCard(order), detailCard(order, payment))),
  ];
}

function customerCard({ customer_id, email, shipping_address, billing_address }) {
  return card("Customer", facts([
    ["Customer id", h("a", { href: link(["orders"], { find: customer_id }) }, customer_id)],
    email && ["E-mail", h("a", { href: `mailto:${encodeURIComponent(email).replace("%40", "@")}` }, email)],
    shipping_address && ["Ship to", addressOf(shipping_address), "lines"],
    billing_address && ["Bill to", addressOf(billing_address), "lines"],
  ]));
}

const addressOf = ({ name, line1, line2, postal_code, city, state, country, phone }) =>
  [name, line1, line2, [postal_code, city].filter(Boolean).join(" "), [state, country].filter(Boolean).join(", "), phone].filter(Boolean).join("\n");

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

function totals(order, payment) {
  const row = (name, amount, style = null) => h("div", { class: style }, h("dt", {}, name), h("dd", {}, money({ amount, currency: order.currency })));
  const names = productNames(order);
  const paid = order.payments?.reduce((sum, one) => sum + one.amount.amount, 0) ?? payment?.captured?.amount ?? 0;
  const refunded = (payment?.refunded ?? order.refunded).amount;
  const lost = payment?.dispute?.status === "lost" ? Math.min(paid - refunded, payment.dispute.amount?.amount ?? paid) : 0;
  return h("dl", { class: "totals" },
    order.adjustments.length > 0 && row("Subtotal", order.subtotal.amount),
    order.adjustments.map((line) => row(adjustmentName(names, line), line.type === "discount" ? 0 - line.amount : line.amount)),
    row("Total", order.total.amount, "sum"),
    refunded + lost > 0 && row("Paid", paid),
    refunded > 0 && row("Refunded", -refunded),
    lost > 0 && row("Lost in a dispute", -lost),
    row("Net paid", paid - refunded - lost, "sum"),
    order.amount_due && row("Due", order.amount_due.amount, "sum"),
    order.amount_owed?.amount > 0 && row("Owed to the customer", order.amount_owed.amount, "sum"));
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

function paymentCard({ payments = [] }) {
  return payments.length > 0 && card("Payments", table("Payments", payments, (payment) => payment.created_at, [
    ["Recorded", (payment) => [time(payment.created_at), h("small", {}, payment.reference)]],
    ["Amount", (payment) => money(payment.amount), "number end"],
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
