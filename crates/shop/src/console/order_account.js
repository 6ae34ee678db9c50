// The money of an order: its sums, and the payments, credits and refunds behind them.

/* global call, card, h, leftToShip, longItemList, money, productNames, statusBadge, table, time, undoPaymentButton, unitsIn */
/* global withNames, words */
/* exported accountCards, isUnwound, readAccount, totals, undecidedNotice, wouldBeHeld */

/** An order and its payment, which is null if it has none yet. */
async function readAccount(id) {
  const order = await call("GET /v1/orders/{id}", { id });
  const payment = order.payment_id === undefined ? null : await call("GET /v1/payments/{id}", { id: order.payment_id }).catch((error) => {
    // The payment begins once the stock is reserved.
    if (error.status === 404) return null;
    throw error;
  });
  return { order: withCapturedAmount(order, payment), payment };
}

/** An order that ends during its charge learns only at the end whether money has arrived. Its payment knows it at once. */
function withCapturedAmount(order, payment) {
  const captured = payment?.captured;
  if (!captured || !isUnwound(order) || !order.amount_paid || captured.amount === order.amount_paid.amount) return order;
  const kept = Math.max(0, captured.amount - order.refunded.amount - order.amount_lost.amount);
  return { ...order, amount_paid: captured, amount_owed: { ...captured, amount: kept } };
}

/** True if the whole order has ended or is ending, so that the shop keeps no money. One that was cancelled with a fee is not. */
const isUnwound = (order) => order.reason !== undefined && unitsIn(order.cancellations.flatMap((part) => part.items)) < unitsIn(order.items);

/** True if the server holds the order once `amount` more is refunded or credited: no money is left for the unshipped items. */
function wouldBeHeld(order, { amount }) {
  const unshipped = new Set(leftToShip(order).map((item) => item.sku));
  const hasValue = order.items.some((line) => line.unit_price > 0 && unshipped.has(line.sku));
  return hasValue && amount === order.refundable.amount + (order.amount_due?.amount ?? 0);
}

function undecidedNotice(order, payment) {
  return isUnwound(order) && payment?.in_progress === "authorize" && h("p", { class: "notice warn", "data-key": "undecided" },
    `The payment is not decided yet. If the customer is charged, they get ${money(order.total)} back. A bank debit can take days.`);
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
  // The server counts the total of a rejected invoice as credited, so that its sums add up. Nobody has owed it.
  const wasRefused = order.reason !== undefined && order.reason.code !== "requested";
  const isEarly = order.payment_status === "pending" && order.amount_due?.amount > 0;
  return [
    credited > 0 && !wasRefused && ["Credited", -credited],
    refunded + lost > 0 && ["Paid", paid],
    refunded > 0 && ["Refunded", -refunded],
    lost > 0 && ["Lost in a dispute", -lost],
    ["Net paid", paid - refunded - lost, "sum"],
    order.amount_due && [isEarly ? "Due once confirmed" : "Due", order.amount_due.amount, "sum"],
    owed > 0 && ["Owed to the customer", owed, "sum"],
  ].filter(Boolean);
}

function adjustmentName(names, { type, name, sku, on, included }) {
  const subject = sku === undefined ? on : (names.get(sku) ?? sku);
  return [name ?? words(type), subject && h("span", { class: "quiet" }, ` on ${subject}`), included && " (included)"];
}

function accountCards(order, events) {
  const all = givenBack(order, events);
  const refunds = all.filter((back) => back.amount.amount > 0);
  const others = all.filter((back) => back.amount.amount === 0 && back.items !== undefined);
  return [paymentCard(order), creditCard(order), refundCard(order, refunds), unrefundedCard(others)];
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

/** The returns, cancellations and refunds, oldest first. `waived` is the amount by which one has lowered what is due. */
function givenBack(order, events) {
  const waived = new Map(events.flatMap(({ step, data }, at) => (step === "due_lowered" ? [[events[at + 1]?.data.return_id, data.amount]] : [])));
  const ofItems = (kind) => (back) => ({
    ...back, amount: back.refund, status: back.refund_status, waived: waived.get(back.id), what: [`${kind}: `, longItemList(withNames(order, back.items))],
    notes: [back.refund_shipping && "With shipping", back.restock === false && "Not put back into stock", back.reason],
  });
  return [
    ...order.returns.map(ofItems("Returned")), ...order.cancellations.map(ofItems("Cancelled")),
    ...order.refunds.map((refund) => ({ ...refund, what: "Without a return", notes: [refund.reason] })),
  ].sort((a, b) => Date.parse(a.created_at) - Date.parse(b.created_at));
}

function backCell({ what, notes }, ...more) {
  return [what, h("small", {}, [...notes, ...more].filter(Boolean).join(" · "))];
}

function refundCard(order, refunds) {
  // The end of the whole order gives back all that is left, and so takes the place of the refunds that were not made.
  const isReplaced = ({ status }) => isUnwound(order) && (status === "declined" || (status === "pending" && order.payment === "external"));
  const statusOf = ({ status }) => (status === "pending" && order.payment === "external" ? "owed" : status);
  return refunds.length > 0 && card("Refunds", table("Refunds", refunds, (refund) => refund.id, [
    ["For", (refund) => backCell(refund, refund.waived && `Also ${money(refund.waived)} less due`, isReplaced(refund) && "Part of the refund of the whole order")],
    ["Amount", (refund) => [h("div", {}, money(refund.amount)), !isReplaced(refund) && statusBadge(statusOf(refund))], "number end"],
  ]));
}

function unrefundedCard(entries) {
  return entries.length > 0 && card("Without a refund", table("Returns and cancellations without a refund", entries, (back) => back.id, [
    ["Items", (back) => backCell(back)],
    ["Amount", (back) => (back.waived ? `${money(back.waived)} less due` : "–"), "number end"],
  ]));
}
