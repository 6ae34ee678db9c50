// The ways out for an order that needs attention. The server says which of them are possible.

/* global h, itemList, leftToShip, money, moneyButton, moneyText, sentences, stockText */
/* exported attentionText, RESOLUTIONS */

/** The order's `attention` without its advice for programs: the buttons show the ways out. */
function attentionText({ attention }) {
  const isGatewayCode = /^\S+$/.test(attention) && attention !== "redacted";
  if (isGatewayCode) return `The payment gateway has refused a refund, with the reason “${attention}”.`;
  return sentences(attention.replace(/; (cancel the order|pay it back).*/, ""));
}

const resolution = (action, members) => ({
  route: "POST /v1/orders/{id}/resolve",
  isPossible: (order) => order.actions?.includes(action) === true,
  fields: (order) => h("p", {}, "Needs attention: ", attentionText(order)),
  bodyOf: () => ({ action }),
  ...members,
});

const RESOLUTIONS = [
  resolution("retry", {
    name: "Try again", isMain: true, title: "Try again?", confirm: "Try again", done: "The payment gateway is asked again.",
    describe: ({ amount_owed }) => (amount_owed.amount > 0
      ? `The payment gateway is asked again to return ${money(amount_owed)}. No money is returned twice.`
      : "No money is known to have arrived. The payment gateway is asked again to cancel the payment, or to refund it if it was made."),
    confirmWith: ({ amount_owed }) => amount_owed.amount > 0 && `Refund ${money(amount_owed)}`,
  }),
  resolution("refunded_outside", {
    name: "Mark as paid back", title: "Have you paid the money back?", confirm: "Mark as paid back", done: "The refund is recorded.",
    describe: ({ amount_owed }) => `The shop records that you have paid ${money(amount_owed)} back yourself, for example by transfer. It sends no money.`,
    confirmWith: ({ amount_owed }) => `Mark ${money(amount_owed)} as paid back`,
  }),
  resolution("acknowledge", {
    name: "Acknowledge", title: "Acknowledge this?", confirm: "Acknowledge", done: "It is acknowledged.",
    describe: (order) => `No money is moved.${leftToShip(order).length > 0 ? " The order can be shipped again, although you may not get its money." : ""}`,
  }),
  resolution("close", {
    name: "Close order", isMain: true, title: "Close this order?", confirm: "Close order", isDanger: true, done: "The order is closed.",
    hasDryRun: true, confirmWith: moneyButton("Close"),
    describe: (order, _, after) => {
      const left = leftToShip(order);
      return sentences(moneyText(order, after), left.length > 0 && `${itemList(left, 3)} will not be sent.`, stockText(order, { items: left }));
    },
  }),
];
