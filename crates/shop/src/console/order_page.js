// One order: its customer, its lines, its parcels and its details.

/* global accountCards, addressFacts, attentionText, card, disputeText, disputeTone, facts, h, linesOf, link, longItemList, money */
/* global orderActions, readAccount, readTimeline, reasonText, sandboxBadge, showTimeline, statusBadge, table, time, totals */
/* global trackingButton, undecidedNotice, undoButton, withNames, words */
/* exported orderHead, readOrder, showOrder */

async function readOrder(id) {
  const [account, timeline] = await Promise.all([readAccount(id), readTimeline(id)]);
  return { ...account, timeline };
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
    undecidedNotice(order, payment),
    customerCard(order),
    card("Items", lineTable(order), totals(order)),
    h("div", { class: "columns", "data-key": "columns" },
      card("Timeline", showTimeline(order, timeline)),
      h("div", { class: "stack" }, parcelCard(order), accountCards(order, timeline.events), detailCard(order, payment))),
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

function parcelCard(order) {
  return order.fulfillments.length > 0 && card("Parcels", table("Parcels", order.fulfillments, (parcel) => parcel.id, [
    ["Items", (parcel) => [longItemList(withNames(order, parcel.items)), parcel.tracking && h("small", {}, `Tracking ${parcel.tracking}`)]],
    ["Shipped", (parcel) => [time(parcel.created_at), trackingButton(order, parcel), undoButton(order, parcel)].map((part) => h("div", {}, part)), "number end"],
  ]));
}

function paymentText({ payment_status, reason, actions }, payment) {
  if (payment_status === "voided" || (payment_status === "pending" && reason !== undefined)) return "Not charged";
  if (payment_status === "reversing" && payment?.in_progress === "authorize") return "Not decided yet";
  // The server offers this action only if it knows that the refund has failed.
  if (payment_status === "unknown" && actions?.includes("refunded_outside")) return "Refund not made";
  return words(payment_status);
}

function detailCard(order, payment) {
  const paymentStatus = `${paymentText(order, payment)}${order.payment === "external" ? ", outside the gateway" : ""}`;
  return card("Details", facts([
    ["Payment", payment === null ? paymentStatus : h("a", { href: link(["payments", payment.id]) }, paymentStatus)],
    ["Shipping", words(order.fulfillment_status)],
    order.reservation && ["Reservation", h("span", { class: "code" }, order.reservation)],
    payment?.dispute && ["Dispute", disputeText(payment.dispute), disputeTone(payment.dispute)],
    order.reason && ["Reason", [reasonText(order.reason), order.reason.detail !== order.reason.code && h("small", {}, order.reason.detail)]],
    ...Object.entries(order.metadata),
  ]));
}
