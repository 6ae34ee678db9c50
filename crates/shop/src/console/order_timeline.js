// The events of an order in words, each with the node that decided it.

/* global attempt, attentionText, call, duration, h, itemList, millis, money, readClusterEvents, time, withNames, words */
/* exported readTimeline, reasonText, showTimeline */

async function readTimeline(id) {
  const [events, owners] = await Promise.all([readEvents(id), attempt(readOwners(id))]);
  return { events, owners: owners.value ?? [] };
}

async function readEvents(id) {
  const all = [];
  for (;;) {
    const page = await call("GET /v1/orders/{id}/events", { id, query: { limit: 100, starting_after: all.at(-1)?.id } });
    all.push(...page.data);
    if (!page.has_more) return all;
  }
}

/** The owners of the order's shard, oldest first, each with the time from which it was the owner. */
async function readOwners(id) {
  const [{ shard }, events] = await Promise.all([call("GET /admin/v1/entities/{type}/{id}", { id: ["order", id] }), readClusterEvents()]);
  const elections = events.filter((event) => event.type === "leadership" && event.data.shard === shard);
  return elections.map((event) => ({ at: Date.parse(event.at), name: event.data.owner_name }));
}

/** This node learns of a new owner a moment later. So shortly before that, the owner is not certain. */
const UNCERTAIN_MS = 1000;

function ownerAt(owners, at) {
  const isCertain = !owners.some((owner) => owner.at > at && owner.at - at < UNCERTAIN_MS);
  return isCertain ? owners.findLast((owner) => owner.at <= at)?.name : null;
}

const STEPS = {
  placed: ["Order placed"],
  stock_reserved: ["Stock reserved"],
  stock_refused: ["Not enough stock", "bad"],
  stock_backordered: ["Waiting for new stock", "warn"],
  lines_queued: ["These SKUs are awaited, and all others are reserved"],
  backorder_served: ["New stock reserved"],
  payment_authorized: ["Payment authorized"],
  payment_action_required: ["Customer must confirm the payment", "warn"],
  payment_processing: ["Customer has confirmed; the bank has not decided yet"],
  payment_not_required: ["No payment needed"],
  payment_declined: ["Payment declined", "bad"],
  stock_committed: ["Stock taken"],
  commit_refused: ["Reservation ran out", "bad"],
  reservation_expired: ["Reservation expired", "bad"],
  payment_captured: ["Payment captured: order confirmed", "good"],
  capture_declined: ["Payment could not be captured", "bad"],
  compensation_started: ["Cancellation started", "warn"],
  compensation_resumed: ["Cancellation tried again", "warn"],
  undo_started: ["Stock is being returned"],
  stock_undone: ["Stock returned"],
  reversal_started: ["Payment is being cancelled or refunded"],
  attention_needed: ["Needs attention", "bad"],
  ended: ["Order closed"],
  fulfilled: ["Items shipped", "good"],
  returned: ["Items came back"],
  return_restocked: ["Items are back in stock"],
  return_refunded: ["Refund paid", "good"],
  refund_declined: ["Refund declined", "bad"],
  refund_unresolved: ["Refund without an answer", "bad"],
  refund_retried: ["Refund tried again"],
  rest_cancelled: ["Items cancelled", "warn"],
  refund_requested: ["Refund without a return requested"],
  reversal_failed: ["A refund failed after it was paid", "bad"],
  dispute_changed: ["The order is held", "bad"],
  dispute_lost: ["The dispute is lost: the bank has taken the money back", "bad"],
  refund_acknowledged: ["To be shipped in spite of the refund", "warn"],
  dispute_closed: ["Closed after the lost dispute"],
  reversal_skipped: ["No further refund, because the dispute is lost"],
  refunded_at_gateway: ["Refunded at the payment gateway", "warn"],
  refund_reduced: ["A failed refund was reduced"],
  refund_total_changed: ["The refunds have changed at the payment gateway"],
  payment_deferred: ["The customer pays outside the gateway"],
  payment_recorded: ["Payment recorded", "good"],
  payment_undone: ["Payment undone", "warn"],
  credited: ["Credit given"],
  due_lowered: ["Amount due lowered"],
  refund_owed: ["The customer is owed money", "warn"],
  refund_chosen: ["Staff have chosen the refund"],
  refunded_outside: ["Paid back outside the gateway", "good"],
  stock_written_off: ["Items written off", "warn"],
  shipping_ended: ["Nothing is left to ship"],
  fulfillment_undone: ["Shipment undone", "warn"],
  charged_back: ["The bank has taken money back", "bad"],
  tracking_corrected: ["Tracking number changed"],
  updated: ["Customer's details changed"],
  redacted: ["Personal data removed"],
};

const REVERSALS = {
  refunded: "Payment returned", voided: "Payment cancelled: no money was taken", declined: "Payment declined: no money was taken",
  authorization_expired: "Authorization expired: no money was taken",
};

function showTimeline(order, { events, owners }) {
  return h("ol", { class: "timeline" }, events.map((event, at) => {
    const [name, tone = ""] = stepOf(event, events.slice(0, at).filter((earlier) => earlier.at === event.at).map((earlier) => earlier.step));
    const node = ownerAt(owners, Date.parse(event.at));
    const since = at === 0 ? null : (Date.parse(event.at) - Date.parse(events[at - 1].at)) / 1000;
    return h("li", { class: tone, "data-key": event.id }, h("div", {}, name, eventDetail(order, event)),
      h("p", { class: "when quiet" }, time(event.at, true), h("small", {}, since !== null && `+${since < 60 ? millis(since) : duration(since)}`, node && ` on ${node}`)));
  }));
}

/** `before` has the earlier steps of the same moment, which are usually those of the same decision. */
function stepOf({ step, data }, before) {
  // A shipment states the trouble with a refund again.
  if (step.startsWith("refund_") && before.at(-1) === "fulfilled") return ["The refund still needs attention", "warn"];
  // These steps ask the gateway for nothing.
  if (["refund_retried", "reversal_started"].includes(step) && before.includes("refunded_outside")) return ["The repayment is being recorded"];
  if (step === "compensation_resumed" && before.includes("refunded_outside")) return ["Cancellation continued"];
  if (step === "refund_declined" && ["refund_requested", "dispute_closed"].includes(before.at(-1))) return STEPS.refund_owed;
  if (step === "payment_reversed") return [REVERSALS[data.outcome] ?? words(data.outcome)];
  if (step === "dispute_changed" && !data.attention) return ["The order is no longer held"];
  return STEPS[step] ?? [words(step)];
}

/** The part of an event's data that tells staff more. */
function eventDetail(order, { step, data }) {
  const hasRefund = data.refund?.amount > 0 || step === "refund_reduced";
  const parts = [
    data.items && itemList(withNames(order, data.items), 10), data.tracking && `Tracking ${data.tracking}`, hasRefund && `Refund ${money(data.refund)}`,
    data.refund_shipping && "With shipping", data.restock === false && "Not put back into stock", data.attention && attentionText(data),
    data.amount && money(data.amount), data.sku, data.skus && skuList(data.skus), data.reference, typeof data.reason === "string" && data.reason, data.ending && reasonText(data.ending.reason),
  ].filter(Boolean);
  return parts.length > 0 && h("small", {}, parts.join(" · "));
}

const skuList = (skus) => skus.slice(0, 10).join(", ") + (skus.length > 10 ? ` and ${skus.length - 10} more` : "");
const reasonText = ({ code }) => words(code.replaceAll("-", "_"));
