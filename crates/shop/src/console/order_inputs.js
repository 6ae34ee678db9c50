// The inputs and the sentences that the dialogs of an order share. An input that moves money starts empty.

/* global button, count, field, h, money, parseAmount, unitsIn */
/* exported amountField, chosenAmount, chosenItems, moneyButton, moneyText, optional, quantities, reasonField, stockText */

const reasonField = () => field("Reason (optional)", "reason", { maxlength: 256 });
const optional = (form, name) => form.get(name).trim() || undefined;

/** An input per SKU, which has `first` units at first. */
function quantities(items, first = 0) {
  const inputs = items.map(({ sku, name, quantity }, at) => {
    const value = Math.min(quantity, first);
    const label = name === undefined ? sku : [name, h("small", {}, sku)];
    // A typed digit replaces the 0. Beside it, a 1 would become 10.
    const props = { type: "number", min: 0, max: quantity, value, autofocus: at === 0, onfocus: ({ target }) => target.select() };
    return h("div", { "data-key": sku }, field(label, `sku ${sku}`, props, `of ${quantity}`));
  });
  return [
    h("div", { class: "quantities" }, inputs),
    h("div", { class: "actions" }, button("None", () => fillQuantities("min")), button("All", () => fillQuantities("max"))),
  ];
}

function fillQuantities(bound) {
  const list = document.querySelector("dialog .quantities");
  for (const input of list.querySelectorAll("input")) input.value = input[bound];
  list.dispatchEvent(new Event("input", { bubbles: true }));
}

/** The typed units; `undefined` for all of them. A request without items means all, and is small for the longest order. */
function chosenItems(items, form) {
  const values = new Map(form);
  const chosen = items.map(({ sku, name = sku, quantity: most }) => {
    const quantity = Number(values.get(`sku ${sku}`) ?? 0);
    if (!Number.isInteger(quantity) || quantity < 0 || quantity > most) throw new Error(`Enter 0 to ${most} units of ${name}.`);
    return { sku, quantity };
  });
  if (unitsIn(chosen) === 0) throw new Error("Choose at least one item.");
  return unitsIn(chosen) === unitsIn(items) ? undefined : chosen.filter((item) => item.quantity > 0);
}

const amountField = (label, hint) => field(label, "amount", { inputmode: "decimal" }, hint);

/** The typed amount. `limit` ends the sentence for one that is more than `most`. */
function chosenAmount(form, most, limit) {
  const amount = parseAmount(form.get("amount"), most.currency);
  if (amount === 0) throw new Error("Enter an amount above zero.");
  if (amount > most.amount) throw new Error(`At most ${money(most)} ${limit}.`);
  return { amount, currency: most.currency };
}

/** The money by which a dry run has lowered the amount due. */
const waived = (order, after) => ({ currency: order.currency, amount: (order.amount_due?.amount ?? 0) - (after.amount_due?.amount ?? 0) });

/** Says what a return or a cancellation does with money. `after` is the order of its dry run. */
function moneyText(order, after) {
  const less = waived(order, after);
  const refund = after.would_refund;
  const parts = [
    less.amount > 0 && `The amount due falls by ${money(less)}.`,
    refund.amount > 0 && (order.payment === "external" ? `You have to pay ${money(refund)} back.` : `The customer gets ${money(refund)} back.`),
  ];
  return parts.filter(Boolean).join(" ") || "No money is refunded.";
}

/** The same as the name of a button, such as "Cancel and refund €5.00"; false if no money moves. */
const moneyButton = (verb) => (order, _, after) => {
  const amount = waived(order, after).amount + after.would_refund.amount;
  return amount > 0 && `${verb} and ${order.payment === "external" ? "credit" : "refund"} ${money({ amount, currency: order.currency })}`;
};

function stockText(order, { items, restock = true }) {
  const unstocked = new Set(order.items.filter((line) => line.stocked === false).map((line) => line.sku));
  const units = unitsIn(items.filter((item) => !unstocked.has(item.sku)));
  return units === 0 ? "" : `${count(units, "item")} will ${restock ? "be added to" : "stay out of"} the stock.`;
}
