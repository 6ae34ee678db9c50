// The addresses of an order, and the dialog that corrects one.

/* global field, h, optional, orderButton */
/* exported addressFacts */

const ADDRESSES = [
  { member: "shipping_address", term: "Ship to", name: "shipping address" },
  { member: "billing_address", term: "Bill to", name: "billing address" },
];

/** The members of an address: name, label, and the input's properties. */
const ADDRESS_FIELDS = [
  ["name", "Name (optional)", { maxlength: 200, autofocus: true }],
  ["line1", "Street and number", { maxlength: 200, required: true }],
  ["line2", "Second line (optional)", { maxlength: 200 }],
  ["postal_code", "Postal code (optional)", { maxlength: 32 }],
  ["city", "City", { maxlength: 200, required: true }],
  ["state", "State (optional)", { maxlength: 200 }],
  ["country", "Country code", { maxlength: 2, required: true, placeholder: "GB" }],
  ["phone", "Phone (optional)", { maxlength: 32 }],
];

/** Both addresses for `facts`, each with its button. A redacted order has none, and takes none. */
function addressFacts(order) {
  return order.redacted_at !== undefined ? [] : ADDRESSES.map((of) =>
    [of.term, [order[of.member] && h("div", { class: "lines" }, addressLines(order[of.member]).join("\n")), addressButton(order, of)]]);
}

const addressLines = ({ name, line1, line2, postal_code, city, state, country, phone }) =>
  [name, line1, line2, [postal_code, city].filter(Boolean).join(" "), [state, country].filter(Boolean).join(", "), phone].filter(Boolean);

function addressButton(order, { member, name }) {
  const verb = order[member] === undefined ? "Add" : "Correct";
  const action = {
    name: verb, title: `${verb} the ${name}`, confirm: "Save", done: "The address is saved.",
    route: "PATCH /v1/orders/{id}",
    isPossible: (now) => now.redacted_at === undefined,
    fields: (now) => ADDRESS_FIELDS.map(([key, label, props]) => field(label, key, { ...props, value: now[member]?.[key] ?? "" })),
    // The route replaces the whole address. The fields that the user has not changed have the values of the version that is sent.
    bodyOf: (_, form) => ({ [member]: typedAddress(form) }),
    describe: (now, body) => {
      const isLate = member === "shipping_address" && now.fulfillments.length > 0;
      return `The ${name} will be: ${addressLines(body[member]).join(", ")}.${isLate ? " This does not redirect a parcel that has left." : ""}`;
    },
  };
  return orderButton(order, action, { label: `${verb} the ${name}` });
}

function typedAddress(form) {
  const address = Object.fromEntries(ADDRESS_FIELDS.map(([key]) => [key, optional(form, key)]));
  if (!address.line1 || !address.city) throw new Error("Enter a street and a city.");
  if (!/^[a-z]{2}$/i.test(address.country ?? "")) throw new Error("Enter the country as two letters, such as GB.");
  return { ...address, country: address.country.toUpperCase() };
}
