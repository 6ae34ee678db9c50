// The changes that staff make to an order. `OrderDialog` describes the members of an action.

/* global button, checkbox, count, field, h, itemList, leftToReturn, leftToShip, money, OrderDialog, parseAmount */
/* global typedAmount, unitsIn, withNames */
/* exported orderActions, trackingButton */

const hasStatus = (...statuses) => (order) => statuses.includes(order.status);
/** True for an order that needs attention and is not being cancelled. */
const isInterrupted = (order) => order.status === "needs_attention" && order.reason === undefined;
const hasLostDispute = (order) => isInterrupted(order) && order.attention?.startsWith("the dispute is lost") === true;
/** Trouble with a refund stops no shipment. */
const isShippable = (order) => hasStatus("confirmed", "partially_fulfilled")(order)
  || (isInterrupted(order) && owesMoney(order) && !hasLostDispute(order) && unitsIn(leftToShip(order)) > 0);
const isPaid = hasStatus("confirmed", "partially_fulfilled", "fulfilled", "partially_returned", "returned");

const SHIP = {
  name: "Ship", isMain: true, title: "Ship items", confirm: "Mark as shipped", done: "The items are marked as shipped.",
  route: "POST /v1/orders/{id}/fulfillments",
  isPossible: isShippable,
  fields: (order, form) => [quantities(leftToShip(order), form), field("Tracking number (optional)", "tracking", { maxlength: 64 })],
  bodyOf: (order, form) => ({ items: chosenItems(leftToShip(order), form), tracking: optional(form, "tracking") }),
  describe: (order, { items }) => {
    const rest = unitsIn(leftToShip(order)) - unitsIn(items);
    return `${count(unitsIn(items), "item")} will be marked as shipped. ${rest > 0 ? `${count(rest, "item")} will be left to ship. ` : ""}Shipped items can no longer be cancelled.`;
  },
};

const RETURN = {
  name: "Return and refund", title: "Return and refund", confirm: "Refund", done: "The return is recorded, and the refund has started.",
  route: "POST /v1/orders/{id}/returns", hasDryRun: true,
  isPossible: (order) => (isPaid(order) || isInterrupted(order)) && unitsIn(leftToReturn(order)) > 0,
  fields: (order, form) => [
    quantities(leftToReturn(order), form),
    h("div", {}, checkbox("Put back into stock", "restock", { checked: true }), canRefundShipping(order) && checkbox("Refund shipping", "shipping")),
    reasonField(),
  ],
  bodyOf: (order, form) => ({
    items: chosenItems(leftToReturn(order), form), reason: optional(form, "reason"),
    ...(!form.has("restock") && { restock: false }), ...(form.has("shipping") && { refund_shipping: true }),
  }),
  describe: (_, { items, restock = true }, refund) =>
    `${getsBack(refund)} ${count(unitsIn(items), "item")} will ${restock ? "be added to" : "stay out of"} the stock.`,
};

const REFUND = {
  name: "Refund money", title: "Refund money", confirm: "Refund", done: "The refund has started.",
  route: "POST /v1/orders/{id}/refunds",
  isPossible: (order) => isPaid(order) && order.refundable.amount > 0,
  fields: ({ currency, refundable, total }, form) => [
    field(`Amount in ${currency}`, "amount", { inputmode: "decimal", value: form?.get("amount") ?? typedAmount(refundable), required: true },
      `${money(refundable)} of ${money(total)} can still be refunded.`),
    reasonField(),
  ],
  bodyOf: ({ currency, refundable }, form) => {
    const amount = parseAmount(form.get("amount"), currency);
    if (amount === 0) throw new Error("Enter an amount above zero.");
    if (amount > refundable.amount) throw new Error(`At most ${money(refundable)} can be refunded.`);
    return { amount: { amount, currency }, reason: optional(form, "reason") };
  },
  describe: (_, { amount }) => `The customer gets ${money(amount)} back and keeps the items.`,
};

const CANCEL_ITEMS = {
  name: "Cancel items", title: "Cancel items", confirm: "Cancel items", isDanger: true, done: "The items are cancelled.",
  route: "POST /v1/orders/{id}/cancel", hasDryRun: true,
  isPossible: (order) => isShippable(order) && unitsIn(leftToShip(order)) > 1,
  fields: (order, form) => [quantities(leftToShip(order), form, 0), reasonField()],
  bodyOf: (order, form) => ({ items: chosenItems(leftToShip(order), form), reason: optional(form, "reason") }),
  describe: (order, { items }, refund) => `${getsBack(refund)} ${itemList(withNames(order, items))} will not be sent. This cannot be undone.`,
};

/** `/cancel` without items. Its effect depends on the order's status. */
const WITHOUT_INPUT = { route: "POST /v1/orders/{id}/cancel", fields: () => [], bodyOf: () => ({}) };

const CANCEL_ORDER = {
  ...WITHOUT_INPUT, hasDryRun: true,
  name: "Cancel order", title: "Cancel this order?", confirm: "Cancel order", isDanger: true, done: "The order is being cancelled.",
  isPossible: hasStatus("pending", "backordered", "reserved", "authorized", "confirmed"),
  describe: (order, _, refund) =>
    `${isPaid(order) ? getsBack(refund) : "The customer is not charged."} ${itemList(leftToShip(order))} will be available for other orders. This cannot be undone.`,
};

const CANCEL_REST = {
  ...WITHOUT_INPUT, hasDryRun: true,
  name: "Cancel the rest", title: "Cancel the rest?", confirm: "Cancel the rest", isDanger: true, done: "The rest of the order is cancelled.",
  isPossible: hasStatus("partially_fulfilled"),
  describe: (order, _, refund) => `${getsBack(refund)} ${itemList(leftToShip(order))} will not be sent. This cannot be undone.`,
};

const RETRY = {
  ...WITHOUT_INPUT,
  name: "Try again", isMain: true, title: "Try again?", confirm: "Try again", done: "The order is being tried again.",
  isPossible: (order) => order.status === "needs_attention" && owesMoney(order) && !hasLostDispute(order),
  fields: (order) => h("p", {}, order.attention),
  describe: () => "The payment gateway is asked again to return the customer's money. No money is returned twice.",
};

const ACKNOWLEDGE = {
  ...WITHOUT_INPUT,
  name: "Acknowledge", isMain: true, title: "Acknowledge this?", confirm: "Acknowledge", done: "The order no longer needs attention.",
  isPossible: (order) => order.status === "needs_attention" && !owesMoney(order) && !hasLostDispute(order),
  fields: (order) => h("p", {}, order.attention),
  describe: () => "The order gets its previous status again. No money is moved.",
};

const CLOSE = {
  ...WITHOUT_INPUT,
  name: "Close order", isMain: true, title: "Close this order?", confirm: "Close order", isDanger: true, done: "The order is closed.",
  isPossible: hasLostDispute,
  describe: (order) => {
    const left = leftToShip(order);
    return `The customer's bank has taken the money back, so nothing is refunded.${left.length > 0 ? ` ${itemList(left)} will be available for other orders.` : ""}`;
  },
};

function trackingButton(order, { id, tracking }) {
  const name = tracking === undefined ? "Add tracking" : "Correct tracking";
  const action = {
    title: name, confirm: "Save", done: "The tracking number is saved.",
    route: "PATCH /v1/orders/{id}/fulfillments/{fulfillment}", partId: id,
    isPossible: ({ redacted_at }) => redacted_at === undefined,
    fields: ({ fulfillments }, form) =>
      field("Tracking number", "tracking", { maxlength: 64, value: form?.get("tracking") ?? fulfillments.find((parcel) => parcel.id === id).tracking ?? "" }),
    bodyOf: (_, form) => ({ tracking: optional(form, "tracking") ?? null }),
    describe: (_, body) => (body.tracking === null ? "The parcel will have no tracking number." : `The parcel will have the tracking number ${body.tracking}.`),
  };
  return action.isPossible(order) && button(name, () => new OrderDialog(order, action).open());
}

function orderActions(order) {
  const possible = [SHIP, RETURN, REFUND, CANCEL_ITEMS, CANCEL_ORDER, CANCEL_REST, RETRY, ACKNOWLEDGE, CLOSE].filter((action) => action.isPossible(order));
  // With a key, a button never turns into another action while somebody is about to press it.
  return possible.map((action) => {
    const element = button(action.name, () => new OrderDialog(order, action).open(), { style: action.isMain ? "main" : "" });
    element.dataset.key = action.name;
    return element;
  });
}

/** True if a refund or a cancellation could not return the customer's money. */
function owesMoney(order) {
  const statuses = [...order.returns, ...order.cancellations].map((back) => back.refund_status).concat(order.refunds.map((refund) => refund.status));
  return order.reason !== undefined || statuses.some((status) => ["declined", "unresolved"].includes(status));
}

const canRefundShipping = (order) =>
  order.adjustments.some((line) => line.type === "shipping" && line.amount > 0) && !order.returns.some((back) => back.refund_shipping);
const getsBack = (refund) => `The customer gets ${money(refund)} back.`;
const reasonField = () => field("Reason (optional)", "reason", { maxlength: 256 });
const optional = (form, name) => form.get(name).trim() || undefined;

/** An input per SKU. It keeps the value of `form`; at first it has the value `first`, or all units. */
function quantities(items, form, first = Infinity) {
  return h("div", { class: "quantities" }, items.map(({ sku, name, quantity }) => {
    const value = Math.min(quantity, Number(form?.get(`sku ${sku}`) ?? first));
    const label = name === undefined ? sku : [name, h("small", {}, sku)];
    return h("div", { "data-key": sku }, field(label, `sku ${sku}`, { type: "number", min: 0, max: quantity, value, required: true }, `of ${quantity}`));
  }));
}

function chosenItems(items, form) {
  const chosen = items.map(({ sku, name = sku, quantity: most }) => {
    const quantity = Number(form.get(`sku ${sku}`));
    if (!Number.isInteger(quantity) || quantity < 0 || quantity > most) throw new Error(`Enter 0 to ${most} units of ${name}.`);
    return { sku, quantity };
  });
  if (unitsIn(chosen) === 0) throw new Error("Choose at least one item.");
  return chosen.filter((item) => item.quantity > 0);
}
