// The units of an order: those that were shipped, cancelled or returned, and those that are left.

/* exported leftToReturn, leftToShip, linesOf, productNames, unitsIn, withNames */

const unitsIn = (items) => items.reduce((all, item) => all + item.quantity, 0);

/** Units per SKU in these fulfillments, returns or cancellations. */
function unitsBySku(parts) {
  const units = new Map();
  for (const { sku, quantity } of parts.flatMap((part) => part.items)) units.set(sku, (units.get(sku) ?? 0) + quantity);
  return units;
}

/** The order's lines with their units. As on the server, a SKU ships and returns from its first line on, and is cancelled from its last. */
function linesOf(order) {
  const lines = order.items.map((item) => ({ ...item }));
  const spread = (name, parts, ordered) => {
    const rest = unitsBySku(parts);
    for (const line of ordered) {
      line[name] = Math.min(line.quantity, rest.get(line.sku) ?? 0);
      rest.set(line.sku, (rest.get(line.sku) ?? 0) - line[name]);
    }
  };
  spread("shipped", order.fulfillments, lines);
  spread("returned", order.returns, lines);
  spread("cancelled", order.cancellations, lines.toReversed());
  const hasEnded = order.reason !== undefined;
  return lines.map((line) => ({ ...line, left: hasEnded ? 0 : line.quantity - line.shipped - line.cancelled }));
}

/** One item per SKU, with the units that `unitsOf(line)` counts. SKUs without units are left out. */
function itemsOf(order, unitsOf) {
  const items = linesOf(order).map((line) => ({ sku: line.sku, quantity: unitsOf(line) }));
  return withNames(order, [...unitsBySku([{ items }])].filter(([, quantity]) => quantity > 0).map(([sku, quantity]) => ({ sku, quantity })));
}

const leftToShip = (order) => itemsOf(order, (line) => line.left);
const leftToReturn = (order) => itemsOf(order, (line) => line.shipped - line.returned);

/** Adds the order's product names to items that have only a SKU. */
function withNames(order, items) {
  const names = productNames(order);
  return items.map((item) => ({ name: names.get(item.sku), ...item }));
}

/** The name on the first line of each SKU. */
const productNames = (order) => new Map(order.items.toReversed().map((line) => [line.sku, line.name]));
