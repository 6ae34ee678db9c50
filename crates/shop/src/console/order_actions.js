// The changes that staff make to an order. `OrderDialog` describes the members of an action.

/* global amountField, button, checkbox, chosenAmount, chosenItems, count, field, h, itemList, leftToReturn, leftToShip */
/* global money, moneyButton, moneyText, optional, OrderDialog, parseAmount, quantities, reasonField, RESOLUTIONS, unitsIn */
/* global withNames */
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
  fields: (order, form) => [quantities(leftToShip(order), form, Infinity), field("Tracking number (optional)", "tracking", { maxlength: 64 })],
  bodyOf: (order, form) => ({ items: chosenItems(leftToShip(order), form), tracking: optional(form, "tracking") }),
  describe: (order, { items }) => {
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
  fields: (order, form) => [
    quantities(leftToReturn(order), form),
    h("div", {}, restockBox(), canRefundShipping(order) && checkbox("Refund shipping", "shipping")),
    amountField(`Another refund in ${order.currency} (optional)`, form),
    reasonField(),
  ],
  bodyOf: (order, form) => ({
    items: chosenItems(leftToReturn(order), form), reason: optional(form, "reason"),
    ...(!form.has("restock") && { restock: false }), ...(form.has("shipping") && { refund_shipping: true }),
    ...(optional(form, "amount") && { refund: { amount: parseAmount(form.get("amount"), order.currency), currency: order.currency } }),
  }),
  describe: (order, body, after) => `${moneyText(order, after)} ${stockText(order, body)}`,
};

const REFUND = {
  name: "Refund money", title: "Refund money", confirm: "Refund", done: "The refund is recorded.",
  route: "POST /v1/orders/{id}/refunds",
  isPossible: (order) => isConfirmed(order) && order.refundable.amount > 0,
  fields: ({ currency, refundable, total }, form) =>
    [amountField(`Amount in ${currency}`, form, `${money(refundable)} of ${money(total)} can still be refunded.`), reasonField()],
  bodyOf: ({ refundable }, form) => ({ amount: chosenAmount(form, refundable, "can be refunded"), reason: optional(form, "reason") }),
  describe: (order, { amount }) => {
    const isHeld = hasUnshipped(order) && amount.amount === order.refundable.amount && !order.amount_due?.amount;
    const items = isHeld ? "The order then needs attention, because items are left to ship. To put them back into stock, cancel the order instead." : "The customer keeps the items.";
    return `${moneyText(order, { ...order, would_refund: amount })} ${items}`;
  },
  confirmWith: (_, { amount }) => `Refund ${money(amount)}`,
};

const RECORD_PAYMENT = {
  name: "Record payment", title: "Record a payment", confirm: "Record", done: "The payment is recorded.",
  route: "POST /v1/orders/{id}/payments",
  isPossible: (order) => order.payment_status === "due",
  fields: ({ currency, amount_due }, form) =>
    [amountField(`Amount in ${currency}`, form, `${money(amount_due)} is due.`), field("Reference (optional)", "reference", { maxlength: 140 })],
  bodyOf: ({ amount_due }, form) => ({ amount: chosenAmount(form, amount_due, "is due"), reference: optional(form, "reference") }),
  describe: ({ amount_due }, { amount }) =>
    `${money(amount)} has arrived, and ${money({ ...amount, amount: amount_due.amount - amount.amount })} stays due.`,
  confirmWith: (_, { amount }) => `Record ${money(amount)}`,
};

const CREDIT = {
  name: "Credit", title: "Credit a part of the invoice", confirm: "Credit", done: "The amount due is lowered.",
  route: "POST /v1/orders/{id}/credits",
  isPossible: (order) => order.payment_status === "due",
  fields: ({ currency, amount_due }, form) => [amountField(`Amount in ${currency}`, form, `${money(amount_due)} is due.`), reasonField()],
  bodyOf: ({ amount_due }, form) => ({ amount: chosenAmount(form, amount_due, "is due"), reason: optional(form, "reason") }),
  describe: ({ amount_due }, { amount }) =>
    `The customer need not pay ${money(amount)}, and ${money({ ...amount, amount: amount_due.amount - amount.amount })} stays due. This cannot be undone.`,
  confirmWith: (_, { amount }) => `Credit ${money(amount)}`,
};

const CANCEL = {
  route: "POST /v1/orders/{id}/cancel", hasDryRun: true, isDanger: true,
  fields: (order) => [isSold(order) && restockBox(), reasonField()],
  bodyOf: (order, form) => ({ strict: true, reason: optional(form, "reason"), ...(isSold(order) && !form.has("restock") && { restock: false }) }),
  describe: (order, { items = leftToShip(order), restock }, after) => (isSold(order)
    ? `${moneyText(order, after)} ${itemList(withNames(order, items), 3)} will not be sent. ${stockText(order, { items, restock })} This cannot be undone.`
    : "The customer is not charged. The items will be available for other orders. This cannot be undone."),
  confirmWith: (order, body, after) => isSold(order) && moneyButton("Cancel")(order, body, after),
};

const CANCEL_ITEMS = {
  ...CANCEL, name: "Cancel items", title: "Cancel items", confirm: "Cancel items", done: "The items are cancelled.",
  isPossible: (order) => isSold(order) && unitsIn(leftToShip(order)) > 1,
  fields: (order, form) => [quantities(leftToShip(order), form), CANCEL.fields(order)],
  bodyOf: (order, form) => ({ ...CANCEL.bodyOf(order, form), items: chosenItems(leftToShip(order), form) }),
};

const CANCEL_ORDER = {
  ...CANCEL, name: "Cancel order", title: "Cancel this order?", confirm: "Cancel order", done: "The order is being cancelled.",
  isPossible: (order) => hasStatus("pending", "backordered", "reserved", "authorized")(order) || (isSold(order) && order.fulfillments.length === 0),
};

const CANCEL_REST = {
  ...CANCEL, name: "Cancel the rest", title: "Cancel the rest?", confirm: "Cancel the rest", done: "The rest of the order is cancelled.",
  isPossible: (order) => hasUnshipped(order) && order.fulfillments.length > 0,
};

function undoButton(order, { id, items }) {
  const action = {
    title: "Undo this shipment?", confirm: "Undo shipment", isDanger: true, done: "The shipment is undone.",
    route: "DELETE /v1/orders/{id}/fulfillments/{fulfillment}", partId: id,
    isPossible: (now) => {
      const kept = new Map(leftToReturn(now).map(({ sku, quantity }) => [sku, quantity]));
      return hasParcel(now, id) && items.every(({ sku, quantity }) => quantity <= kept.get(sku));
    },
    fields: () => h("p", {}, "Do this only if the parcel has not left. For a parcel that came back, record a return."),
    bodyOf: () => undefined,
    describe: () => `${itemList(withNames(order, items), 3)} will be left to ship again. No money is moved.`,
  };
  return action.isPossible(order) && button("Undo", () => new OrderDialog(order, action).open());
}

function undoPaymentButton(order, { id, amount }) {
  const action = {
    title: "Undo this payment?", confirm: "Undo payment", isDanger: true, done: "The payment is undone.",
    route: "DELETE /v1/orders/{id}/payments/{payment}", partId: id,
    isPossible: (now) => id !== undefined && now.payments.some((payment) => payment.id === id) && now.amount_paid.amount - amount.amount >= now.refunded.amount,
    fields: () => h("p", {}, "Do this only if the payment was recorded by mistake. To give money back, record a refund."),
    bodyOf: () => undefined,
    describe: ({ amount_due, amount_owed }) => {
      const offset = Math.min(amount_owed.amount, amount.amount);
      const due = money({ ...amount, amount: amount_due.amount + amount.amount - offset });
      return `${due} will be due${offset > 0 ? `, and you will owe the customer ${money({ ...amount, amount: offset })} less` : ""}. No money is moved.`;
    },
  };
  return action.isPossible(order) && button("Undo", () => new OrderDialog(order, action).open(), { label: `Undo the payment of ${money(amount)}` });
}

function trackingButton(order, { id, tracking }) {
  const name = tracking === undefined ? "Add tracking" : "Correct tracking";
  const action = {
    title: name, confirm: "Save", done: "The tracking number is saved.",
    route: "PATCH /v1/orders/{id}/fulfillments/{fulfillment}", partId: id,
    isPossible: (now) => now.redacted_at === undefined && hasParcel(now, id),
    fields: ({ fulfillments }, form) =>
      field("Tracking number", "tracking", { maxlength: 64, value: form?.get("tracking") ?? fulfillments.find((parcel) => parcel.id === id).tracking ?? "" }),
    bodyOf: (_, form) => ({ tracking: optional(form, "tracking") ?? null }),
    describe: (_, body) => (body.tracking === null ? "The parcel will have no tracking number." : `The parcel will have the tracking number ${body.tracking}.`),
  };
  return action.isPossible(order) && button(name, () => new OrderDialog(order, action).open());
}

function orderActions(order) {
  const possible = [...RESOLUTIONS, SHIP, RECORD_PAYMENT, CREDIT, RETURN, REFUND, CANCEL_ITEMS, CANCEL_ORDER, CANCEL_REST].filter((action) => action.isPossible(order));
  // With a key, a button never turns into another action while somebody is about to press it.
  return possible.map((action) => {
    const element = button(action.name, () => new OrderDialog(order, action).open(), { style: action.isMain ? "main" : "" });
    element.dataset.key = action.name;
    return element;
  });
}

const canRefundShipping = (order) =>
  order.adjustments.some((line) => line.type === "shipping" && line.amount > 0) && !order.returns.some((back) => back.refund_shipping);
const hasParcel = (order, id) => order.fulfillments.some((parcel) => parcel.id === id);
const restockBox = () => checkbox("Put back into stock", "restock", { checked: true });

function stockText(order, { items, restock = true }) {
  const unstocked = new Set(order.items.filter((line) => line.stocked === false).map((line) => line.sku));
  const units = unitsIn(items.filter((item) => !unstocked.has(item.sku)));
  return units === 0 ? "" : `${count(units, "item")} will ${restock ? "be added to" : "stay out of"} the stock.`;
}
