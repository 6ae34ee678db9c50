// The dialogs of an order's page.

/* global api, fill, row, until */

const ORDER_CHANGED = "It has changed meanwhile";
const INVOICE = { payment: "external", payment_method: "" };
const ONE_SONG = { items: [{ sku: "song", quantity: 1 }] };
const euros = (amount) => ({ amount: { amount, currency: "EUR" } });
const changeOrder = ({ id }, route, body = {}) => api("POST", `/v1/orders/${id}/${route}`, body, { prefer: "wait=20" });
const orderNow = ({ id }) => api("GET", `/v1/orders/${id}`);

/** Returns a `prepare` that places an order of four songs at €10.00. Each step is a route with its body, or a function. */
const orderAfter = (members, ...steps) => async (name) => {
  const items = [{ sku: "song", quantity: 4, unit_price: 1000, stocked: false }];
  const body = { customer_id: name, currency: "EUR", payment_method: "pm_card_ok", items, ...members };
  const { id, number } = await api("POST", "/v1/orders", body, { "idempotency-key": name, prefer: "wait=20" });
  const made = { page: `orders/${id}`, subject: number, id };
  for (const step of steps) await (Array.isArray(step) ? changeOrder(made, ...step) : step(made));
  return made;
};

/** A row whose change leads to an order for which `holds` is true. The colleague adds a note, which must stay. */
function orderRow(button, prepare, inputs, holds) {
  const isDone = async (made) => holds(await orderNow(made));
  row({
    name: `Order: ${button}`, button, prepare, isDone,
    fill: () => Object.entries(inputs).forEach(([label, value]) => fill(label, value)),
    colleague: ({ id }) => api("PATCH", `/v1/orders/${id}`, { metadata: { note: "called" } }),
    says: ORDER_CHANGED, isMerged: async (made) => await isDone(made) && (await orderNow(made)).metadata.note === "called",
  });
}

const unitsOf = (parts) => parts.map((part) => part.items[0].quantity).join();
const shipOne = ["fulfillments", ONE_SONG];

orderRow("Ship", orderAfter({}), { song: "1" }, (order) => unitsOf(order.fulfillments) === "1");
orderRow("Add tracking", orderAfter({}, shipOne), { "Tracking number": "1Z9" }, (order) => order.fulfillments[0].tracking === "1Z9");
orderRow("Undo", orderAfter({}, shipOne), {}, (order) => order.fulfillments.length === 0);
orderRow("Return and refund", orderAfter({}, ["fulfillments"]), { song: "1" }, (order) => unitsOf(order.returns) === "1" && order.refunded.amount === 1000);
orderRow("Refund money", orderAfter({}), { "Amount in EUR": "10" }, (order) => order.refunds.length === 1 && order.refunded.amount === 1000);
orderRow("Cancel items", orderAfter({}), { song: "1" }, (order) => unitsOf(order.cancellations) === "1" && order.refunded.amount === 1000);
orderRow("Cancel order", orderAfter({}), {}, (order) => order.status === "cancelled" && order.refunded.amount === 4000);
orderRow("Cancel the rest", orderAfter({}, shipOne), {}, (order) => unitsOf(order.cancellations) === "3" && order.refunded.amount === 3000);
orderRow("Record payment", orderAfter(INVOICE), { "Amount in EUR": "10" }, (order) => order.amount_paid.amount === 1000);
orderRow("Credit", orderAfter(INVOICE), { "Amount in EUR": "10" }, (order) => order.amount_credited.amount === 1000);
orderRow("Undo the payment of €10.00", orderAfter(INVOICE, ["payments", euros(1000)]), {}, (order) => order.amount_due.amount === 4000);
orderRow("Add the billing address", orderAfter({}), { "Street and number": "1 Old Street", City: "London", "Country code": "gb" },
  (order) => order.billing_address?.country === "GB");

// ---- orders that need attention

/** The sandbox makes every refund, so an operator's command reports the failure. */
async function failRefund(made) {
  const [{ id: refund_id }] = (await orderNow(made)).refunds;
  await api("POST", `/admin/v1/entities/order/${made.id}/commands`, { refund_failed_late: { refund_id, reason: "expired_card" } });
  await until(async () => (await orderNow(made)).status === "needs_attention");
}

orderRow("Try again", orderAfter({}, ["refunds", euros(1000)], failRefund), {}, (order) => order.status === "confirmed" && order.refunded.amount === 1000);
orderRow("Mark as paid back", orderAfter(INVOICE, ["payments", euros(4000)], ["refunds", euros(1000)]), {}, (order) => order.refunded.amount === 1000);
orderRow("Acknowledge", orderAfter({}, ["refunds"]), {}, (order) => order.status === "confirmed");
orderRow("Close order", orderAfter({}, ["refunds"]), {}, (order) => order.status === "cancelled");
