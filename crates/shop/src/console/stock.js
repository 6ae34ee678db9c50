// Stock: levels, low ones marked, corrections after a count, and the removal of a SKU.

/* global addPage, ask, askToExport, askToImport, badge, button, call, changeButton, checkbox, count, empty, field, filters */
/* global h, link, notify, pager, refresh, sentences, table, time */
/* exported onShelf, unitsText */

const LOW = "quorate-low-stock";
const LOW_DEFAULT = 10;
const STOCK_PAGE = 100;
const UNITS_MAX = 1e12;
/** The paths of these SKUs are those of other routes. */
const ROUTE_NAMES = ["export", "import"];
/** A browser resolves these segments of a path, so it cannot name such a SKU. */
const DOTS = [".", ".."];
const lowLimit = () => Number(localStorage.getItem(LOW) ?? LOW_DEFAULT);

addPage({
  path: "stock", group: "Shop", name: "Stock", icon: "M8 1.8 14 5v6l-6 3.2L2 11V5l6-3.2ZM2 5l6 3.2L14 5M8 8.2v6",
  load: (_, query, before) => (before?.searched_at ? before : findStock(query)),
  head: ({ data, has_more }, _, query) => {
    const low = data.filter((stock) => levelOf(stock) !== null).length;
    return {
      beside: low > 0 && badge(`${low} low or out of stock${has_more || query.after ? " on this page" : ""}`, "warn"),
      actions: [
        changeButton("Import", { route: "POST /v1/inventory/import" }, askToImport),
        button("Export", () => askToExportStock(stockFilter(query))),
        changeButton("Add SKU", { route: "PUT /v1/inventory/{sku}" }, askForSku, { style: "main" }),
      ],
    };
  },
  show: ({ data, has_more, searched_at }, _, query) => [
    filters(filterStock,
      field("SKU contains", "find", { type: "search", value: query.find ?? "", placeholder: "SKU contains …" }),
      field("Low at or below", "low", { type: "number", min: 0, max: UNITS_MAX, value: lowLimit(), required: true }),
      checkbox("Only low stock", "only", { value: "low", checked: query.only === "low" })),
    searched_at && h("p", { "data-key": "searched", class: "quiet" },
      "Searched ", time(searched_at), ". ", button("Search again", () => refresh(), { style: "plain" })),
    h("div", { "data-key": "levels" }, data.length > 0 ? stockTable(data) : empty(noStockText(query))),
    pager("stock", query, has_more && data.at(-1).sku, ["First SKUs", "More SKUs"]),
  ],
});

const stockFilter = ({ find, only }) => ({ search: find, available_max: only === "low" ? lowLimit() : null });

/** Some searches read many SKUs, so a search has a `searched_at` and does not repeat by itself. */
async function findStock(query) {
  const isSearch = Boolean(query.find) || query.only === "low";
  const page = await call("GET /v1/inventory", { query: { ...stockFilter(query), limit: STOCK_PAGE, starting_after: query.after }, isLong: isSearch });
  return { ...page, searched_at: isSearch && new Date().toISOString() };
}

/** Sold units stay on the shelf until they are shipped. For a while after an upgrade, their number can be unknown. */
const onShelf = (stock) => (typeof stock.unshipped === "number" ? stock.on_hand + stock.unshipped - (stock.missing ?? 0) : null);
const unitsText = (units) => units?.toLocaleString() ?? "–";

function stockTable(stocks) {
  const units = (name, unitsOf) => [name, (stock) => unitsText(unitsOf(stock)), "number labelled"];
  return table("Stock levels", stocks, (stock) => stock.sku, [
    ["SKU", (stock) => [h("b", {}, stock.sku), " ", levelOf(stock) && badge(...levelOf(stock))]],
    ["Available", (stock) => h("b", {}, stock.available.toLocaleString()), "number labelled"],
    units("Reserved", (stock) => stock.reserved),
    units("Backordered", (stock) => stock.backordered),
    units("On hand", (stock) => stock.on_hand),
    units("Unshipped", (stock) => stock.unshipped),
    units("On the shelf", onShelf),
    ["Action", stockActions, "end"],
  ]);
}

function stockActions(stock) {
  const { sku: id } = stock;
  const action = (name, target, press) => changeButton(name, target, press, { label: `${name} ${id}`, style: "plain" });
  const corrections = [{ route: "POST /v1/inventory/{sku}/adjustments", id }, { route: "PATCH /v1/inventory/{sku}", id }];
  return !DOTS.includes(id) && [
    action("Correct", corrections, (adjust, setCount) => askToCorrect(stock, adjust, setCount)),
    isRemovable(stock) && action("Remove", { route: "DELETE /v1/inventory/{sku}", id }, (change) => askToRemoveSku(stock, change)),
  ];
}

const isRemovable = ({ sku, reserved, backordered, unshipped }) => !ROUTE_NAMES.includes(sku) && reserved === 0 && backordered === 0 && unshipped === 0;

function noStockText({ find, only, after }) {
  if (only === "low") return "Nothing is low.";
  return find || after ? "No SKU matches." : "No stock yet.";
}

function levelOf({ available, missing }) {
  if (missing > 0) return [`${missing.toLocaleString()} missing`, "bad"];
  if (available <= 0) return ["Out of stock", "bad"];
  return available <= lowLimit() ? ["Low", "warn"] : null;
}

function filterStock({ find, low, only }) {
  if (/^\d+$/.test(low) && Number(low) <= UNITS_MAX) localStorage.setItem(LOW, low);
  const address = link(["stock"], { find: find.trim(), only });
  if (location.hash === address) refresh();
  else location.hash = address;
}

function askToExportStock(filter) {
  const { search, available_max: most } = filter;
  const conditions = [search && `that contain “${search}”`, most !== null && `with at most ${count(most, "available unit")}`];
  askToExport({
    name: "stock", route: "GET /v1/inventory/export", queryOf: () => filter,
    content: h("p", {}, `${["The file has all SKUs", ...conditions].filter(Boolean).join(" ")}. It can be imported again.`),
  });
}

function askForSku(change) {
  ask({
    title: "Add SKU", confirm: "Add",
    content: [
      field("SKU", "sku", { required: true, placeholder: "mug-blue" }),
      field("Units on hand", "on_hand", { type: "number", min: 0, max: UNITS_MAX, value: 0, required: true }),
    ],
    act: async (form) => {
      const sku = form.get("sku").trim();
      if (sku === "") throw new Error("Enter a SKU.");
      if ([...ROUTE_NAMES, ...DOTS].includes(sku)) throw new Error(`The name "${sku}" is reserved. Choose another SKU.`);
      const body = { on_hand: Number(form.get("on_hand")) };
      // Only if it is not there yet.
      await change({ id: sku, body, headers: { "if-match": '"0"' } }).catch((error) => {
        throw error.status === 412 ? new Error(`${sku} exists already. Use "Correct" to change its units.`) : error;
      });
      notify(`${sku} is in stock.`);
    },
  });
}

function askToRemoveSku(stock, change) {
  const { sku } = stock;
  ask({
    subject: sku, title: `Remove ${sku}`, confirm: "Remove SKU", isDanger: true,
    seen: stock, read: () => readStock(sku), isPossible: isRemovable,
    content: ({ on_hand }) => h("p", {}, `This removes the SKU with its ${count(on_hand, "unit")} on hand and its earlier corrections. Its old orders stay.`),
    act: async () => {
      await change();
      notify(`${sku} is removed.`);
    },
  });
}

/** A sale during the count changes the version but not the shelf, so it does not make the dialog ask again. */
async function askToCorrect(stock, adjust, setCount) {
  const { sku } = stock;
  const past = await call("GET /v1/inventory/{sku}/adjustments", { id: sku, query: { limit: 5 } }).catch(() => ({ data: [] }));
  ask({
    subject: sku, title: `Correct ${sku}`, confirm: "Correct",
    seen: stock, read: () => readStock(sku), factsOf: onShelf,
    content: (seen) => [
      h("p", {}, "Count all units on the shelf, also those that are sold and not shipped yet."),
      field("Units on the shelf", "counted", { type: "number", min: 0, max: UNITS_MAX, value: onShelf(seen), required: true },
        `Expected: ${unitsText(onShelf(seen))}. Sold and not shipped: ${unitsText(seen.unshipped)}. Reserved: ${unitsText(seen.reserved)}.`),
      onShelf(seen) !== null && field("Reason", "reason", { maxlength: 256, required: true, placeholder: "Stock count, broken, delivery …" }),
      past.data.length > 0 && h("details", {},
        h("summary", {}, past.has_more ? `The latest ${past.data.length} corrections` : "Earlier corrections"), h("ul", {}, past.data.map(pastCorrection))),
    ],
    preview: (form, seen) => (form.get("counted") === "" ? "Enter the count." : describeCorrection(seen, Number(form.get("counted")))),
    act: async (form, { seen }) => {
      const counted = Number(form.get("counted"));
      if (counted === onShelf(seen)) return notify(`${sku}: the count is as expected.`);
      await correctStock(seen, { counted, reason: form.get("reason") }, adjust, setCount);
      return notify(`${sku}: ${count(counted, "unit")} on the shelf.`);
    },
  });
}

/** An adjustment keeps the reason, but takes only free units. The count itself records the rest as missing. */
async function correctStock(stock, { counted, reason }, adjust, setCount) {
  if (onShelf(stock) === null) return setCount({ body: { counted } });
  const difference = counted - onShelf(stock);
  const delta = Math.max(difference, stock.reserved - stock.on_hand);
  if (delta === 0) return setCount({ body: { counted } });
  const adjusted = await adjust({ body: { delta, reason } });
  if (delta === difference) return adjusted;
  return setCount({ body: { counted }, headers: { "if-match": `"${adjusted.version}"` } }).catch((error) => {
    const rest = error.status === 412 ? "The stock has changed before the missing ones were recorded. Check your count, then confirm again." : error.message;
    throw new Error(sentences(`${count(-delta, "free unit was", "free units were")} taken away`, rest), { cause: error });
  });
}

/** An earlier release or a program may have created a SKU with the name of a route. The list has its stock. */
async function readStock(sku) {
  if (!ROUTE_NAMES.includes(sku)) return call("GET /v1/inventory/{sku}", { id: sku });
  const { data } = await call("GET /v1/inventory", { query: { search: sku, starting_after: sku.slice(0, -1), limit: STOCK_PAGE }, isLong: true });
  return data.find((stock) => stock.sku === sku);
}

function describeCorrection(stock, counted) {
  if (onShelf(stock) === null) return "The sold units are added up from the orders. The others will be on hand.";
  const delta = counted - onShelf(stock);
  const gain = delta - (stock.missing ?? 0);
  const missing = stock.reserved - (stock.on_hand + gain);
  if (missing > 0) return `Orders need ${count(missing, "more unit")} than you counted. Nothing is on sale until you cancel those items or get new stock.`;
  const free = stock.available + gain;
  const available = free < 0 ? `${count(-free, "unit is", "units are")} still missing for backorders.` : `${free.toLocaleString()} ${free === 1 ? "is" : "are"} available.`;
  if (delta === 0) return `The level stays as it is. ${available}`;
  return `${count(Math.abs(delta), "unit")} will be ${delta > 0 ? "added" : "taken away"}. Then ${available}`;
}

const signed = (delta) => (delta > 0 ? `+${delta.toLocaleString()}` : delta.toLocaleString());
const pastCorrection = ({ at, type, data }) =>
  h("li", {}, time(at), " ", type === "adjusted" ? `${signed(data.delta)}: ${data.reason}` : `${data.counted === undefined ? "set to" : "counted"} ${data.counted ?? data.on_hand}`);
