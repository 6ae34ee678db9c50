// The changes that staff make to an order. `orderButton` describes the members of an action.

/* global amountField, checkbox, chosenAmount, chosenItems, count, field, h, isUnwound, itemList, leftToReturn, leftToShip */
/* global money, moneyButton, moneyText, optional, orderButton, parseAmount, quantities, reasonField, RESOLUTIONS, sentences */
/* global stockText, unitsIn, withNames, wouldBeHeld */
/* exported orderActions, trackingButton, undoButton, undoPaymentButton */

const hasStatus = (...statuses) => (order) => statuses.includes(order.status);
/** True for an order that needs attention and is not being cancelled. */
const isInterrupted = (order) => order.status === "needs_attention" && order.reason === undefined;
const isConfirmed = hasStatus("confirmed", "partially_fulfilled", "fulfilled", "partially_returned", "returned");
const isSold = (order) => isConfirmed(order) || isInterrupted(order);
const hasUnshipped = (order) => isSold(order) && unitsIn(leftToShip(order)) > 0;
/** Trouble with a refund stops no shipment. */
const isShippable = (order) => hasUnshipped(order) && !order.actions?.some((action) => ["acknowledge", "close"].includes(action));
const isGivenBack = ({ total, refunded, amount_credited, amount_owed }) =>
  total.amount > 0 && refunded.amount + (amount_credited?.amount ?? 0) + (amount_owed?.amount ?? 0) >= total.amount;

const SHIP = {
  name: "Ship", isMain: true, title: "Ship items", confirm: "Mark as shipped", done: "The items are marked as shipped.",
  route: "POST /v1/orders/{id}/fulfillments",
  isPossible: isShippable,
  fields: (order) => [quantities(leftToShip(order), Infinity), field("Tracking number (optional)", "tracking", { maxlength: 64 })],
  bodyOf: (order, form) => ({ items: chosenItems(leftToShip(order), form), tracking: optional(form, "tracking") }),
  describe: (order, { items = leftToShip(order) }) => {
    const rest = unitsIn(leftToShip(order)) - unitsIn(items);
    return [
      isGivenBack(order) && "This order is refunded or credited in full, so you get no money for these items.",
      `${count(unitsIn(items), "item")} will be marked as shipped.`,
      rest > 0 && `${count(rest, "item")} will be left to ship.`,
    ].filter(Boolean).join(" ");
  },
};

const RETURN = {
  name: "Return and refund", title: "Return and refund", confirm: "Return", done: "The return is recorded.",
  route: "POST /v1/orders/{id}/returns", hasDryRun: true, confirmWith: moneyButton("Return"),
  isPossible: (order) => isSold(order) && unitsIn(leftToReturn(order)) > 0,
  fields: (order) => [
    quantities(leftToReturn(order)),
    h("div", {}, restockBox(), canRefundShipping(order) && checkbox("Refund shipping", "shipping")),
    amountField(`Another refund in ${order.currency} (optional)`),
    reasonField(),
  ],
  bodyOf: (order, form) => ({
    items: chosenItems(leftToReturn(order), form), reason: optional(form, "reason"),
    ...(!form.has("restock") && { restock: false }), ...(form.has("shipping") && { refund_shipping: true }),
    ...(optional(form, "amount") && { refund: { amount: parseAmount(form.get("amount"), order.currency), currency: order.currency } }),
  }),
  describe: (order, { items = leftToReturn(order), restock }, after) => sentences(moneyText(order, after), stockText(order, { items, restock })),
};

const REFUND = {
  name: "Refund money", title: "Refund money", confirm: "Refund", done: "The refund is recorded.",
  route: "POST /v1/orders/{id}/refunds",
  isPossible: (order) => (isConfirmed(order) || order.status === "cancelled") && order.refundable.amount > 0,
  fields: ({ currency, refundable, total }) =>
    [amountField(`Amount in ${currency}`, `${money(refundable)} of ${money(total)} can still be refunded.`), reasonField()],
  bodyOf: ({ refundable }, form) => ({ amount: chosenAmount(form, refundable, "can be refunded"), reason: optional(form, "reason") }),
  describe: (order, { amount }) => sentences(
    moneyText(order, { ...order, would_refund: amount }), unitsIn(leftToReturn(order)) > 0 && "The customer keeps the items that were shipped.", unshippedText(order, amount)),
  confirmWith: (_, { amount }) => `Refund ${money(amount)}`,
};

const RECORD_PAYMENT = {
  name: "Record payment", title: "Record a payment", confirm: "Record", done: "The payment is recorded.",
  route: "POST /v1/orders/{id}/payments",
  isPossible: (order) => order.payment_status === "due",
  fields: ({ currency, amount_due }) =>
    [amountField(`Amount in ${currency}`, `${money(amount_due)} is due.`), field("Reference (optional)", "reference", { maxlength: 140 })],
  bodyOf: ({ amount_due }, form) => ({ amount: chosenAmount(form, amount_due, "is due"), reference: optional(form, "reference") }),
  describe: ({ amount_due }, { amount }) =>
    `${money(amount)} has arrived, and ${money({ ...amount, amount: amount_due.amount - amount.amount })} stays due.`,
  confirmWith: (_, { amount }) => `Record ${money(amount)}`,
};

const CREDIT = {
  name: "Credit", title: "Credit a part of the invoice", confirm: "Credit", done: "The amount due is lowered.",
  route: "POST /v1/orders/{id}/credits",
  isPossible: (order) => order.payment_status === "due",
  fields: ({ currency, amount_due }) => [amountField(`Amount in ${currency}`, `${money(amount_due)} is due.`), reasonField()],
  bodyOf: ({ amount_due }, form) => ({ amount: chosenAmount(form, amount_due, "is due"), reason: optional(form, "reason") }),
  describe: (order, { amount }) => sentences(
    `The customer need not pay ${money(amount)}, and ${money({ ...amount, amount: order.amount_due.amount - amount.amount })} stays due.`,
    unshippedText(order, amount), "This cannot be undone."),
  confirmWith: (_, { amount }) => `Credit ${money(amount)}`,
};

const CANCEL = {
  route: "POST /v1/orders/{id}/cancel", hasDryRun: true, isDanger: true,
  fields: (order) => [isSold(order) && restockBox(), reasonField()],
  bodyOf: (order, form) => ({ strict: true, reason: optional(form, "reason"), ...(isSold(order) && !form.has("restock") && { restock: false }) }),
  describe: (order, { items = leftToShip(order), restock }, after) => (isSold(order)
    ? `${moneyText(order, after)} ${itemList(withNames(order, items), 3)} will not be sent. ${stockText(order, { items, restock })} This cannot be undone.`
    : `${chargeText(order)} The items will be available for other orders. This cannot be undone.`),
  confirmWith: (order, body, after) => isSold(order) && moneyButton("Cancel")(order, body, after),
};

const CANCEL_ITEMS = {
  ...CANCEL, name: "Cancel items", title: "Cancel items", confirm: "Cancel items", done: "The items are cancelled.",
  isPossible: (order) => isSold(order) && unitsIn(leftToShip(order)) > 1,
  fields: (order) => [quantities(leftToShip(order)), CANCEL.fields(order)],
  bodyOf: (order, form) => ({ ...CANCEL.bodyOf(order, form), items: chosenItems(leftToShip(order), form) }),
};

const CANCEL_ORDER = {
  ...CANCEL, name: "Cancel order", title: "Cancel this order?", confirm: "Cancel order", done: "The order is being cancelled.",
  isPossible: (order) => (hasStatus("pending", "backordered", "reserved", "authorized")(order) && order.reason === undefined) || (isSold(order) && order.fulfillments.length === 0),
};

const CANCEL_REST = {
  ...CANCEL, name: "Cancel the rest", title: "Cancel the rest?", confirm: "Cancel the rest", done: "The rest of the order is cancelled.",
  isPossible: (order) => hasUnshipped(order) && order.fulfillments.length > 0,
};

function undoButton(order, { id, items }) {
  const action = {
    name: "Undo", title: "Undo this shipment?", confirm: "Undo shipment", isDanger: true, done: "The shipment is undone.",
    route: "DELETE /v1/orders/{id}/fulfillments/{fulfillment}", partId: id,
    isPossible: (now) => {
      const kept = new Map(leftToReturn(now).map(({ sku, quantity }) => [sku, quantity]));
      return hasParcel(now, id) && items.every(({ sku, quantity }) => quantity <= kept.get(sku));
    },
    fields: () => h("p", {}, "Do this only if the parcel has not left. For a parcel that came back, record a return."),
    bodyOf: () => undefined,
    describe: () => `${itemList(withNames(order, items), 3)} will be left to ship again. No money is moved.`,
  };
  return orderButton(order, action);
}

function undoPaymentButton(order, { id, amount }) {
  const action = {
    name: "Undo", title: `Undo the payment of ${money(amount)}?`, confirm: "Undo payment", isDanger: true, done: "The payment is undone.",
    route: "DELETE /v1/orders/{id}/payments/{payment}", partId: id,
    isPossible: (now) => id !== undefined && now.payments.some((payment) => payment.id === id) && now.amount_paid.amount - amount.amount >= now.refunded.amount,
    fields: () => h("p", {}, "Do this only if the payment was recorded by mistake. To give money back, record a refund."),
    bodyOf: () => undefined,
    describe: (now) => {
      const { amount_due, amount_owed } = now;
      const offset = Math.min(amount_owed.amount, amount.amount);
      if (isUnwound(now)) return `You will owe the customer ${money({ ...amount, amount: offset })} less. Nothing will be due, because the order is cancelled. No money is moved.`;
      const due = money({ ...amount, amount: amount_due.amount + amount.amount - offset });
      return `${due} will be due${offset > 0 ? `, and you will owe the customer ${money({ ...amount, amount: offset })} less` : ""}. No money is moved.`;
    },
  };
  return orderButton(order, action, { label: `Undo the payment of ${money(amount)}` });
}

function trackingButton(order, { id, tracking }) {
  const name = tracking === undefined ? "Add tracking" : "Correct tracking";
  const action = {
    name, title: name, confirm: "Save", done: "The tracking number is saved.",
    route: "PATCH /v1/orders/{id}/fulfillments/{fulfillment}", partId: id,
    isPossible: (now) => now.redacted_at === undefined && hasParcel(now, id),
    fields: ({ fulfillments }) =>
      field("Tracking number", "tracking", { maxlength: 64, value: fulfillments.find((parcel) => parcel.id === id).tracking ?? "" }),
    bodyOf: (_, form) => ({ tracking: optional(form, "tracking") ?? null }),
    describe: (_, body) => (body.tracking === null ? "The parcel will have no tracking number." : `The parcel will have the tracking number ${body.tracking}.`),
  };
  return orderButton(order, action);
}

function orderActions(order) {
  return [...RESOLUTIONS, SHIP, RECORD_PAYMENT, CREDIT, RETURN, REFUND, CANCEL_ITEMS, CANCEL_ORDER, CANCEL_REST].map((action) => {
    const element = orderButton(order, action, { style: action.isMain ? "main" : "" });
    // With a key, a button never turns into another action while somebody is about to press it.
    if (element) element.dataset.key = action.name;
    return element;
  });
}

/** Says what a refund or a credit of `amount` means for the items that are left to ship. */
function unshippedText(order, amount) {
  if (wouldBeHeld(order, amount)) return "The order then needs attention, because items are left to ship. To put them back into stock, cancel them instead.";
  return hasUnshipped(order) && "The items that are left to ship stay in the order.";
}

/** Says what the cancellation of an order that is not confirmed does with its money. A charge that has begun cannot be stopped. */
function chargeText({ payment, payment_status, total }) {
  if (payment === "external") return "Nothing will be due.";
  if (payment_status === "requires_action") return `The payment is withdrawn. If the customer has paid already, they get ${money(total)} back.`;
  if (["pending", "not_required"].includes(payment_status)) return "The customer is not charged.";
  return `The payment has begun, so the customer may still be charged. They then get ${money(total)} back. A bank debit can take days.`;
}

const canRefundShipping = (order) =>
  order.adjustments.some((line) => line.type === "shipping" && line.amount > 0) && !order.returns.some((back) => back.refund_shipping);
const hasParcel = (order, id) => order.fulfillments.some((parcel) => parcel.id === id);
const restockBox = () => checkbox("Put back into stock", "restock", { checked: true });
