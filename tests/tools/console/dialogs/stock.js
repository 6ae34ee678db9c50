// The dialogs of the page Stock, and the export of orders.

/* global api, chooseFile, fill, press, row, textOf, until */

const stockOf = (sku) => api("GET", `/v1/inventory/${sku}`);
const hasOnHand = (units) => async ({ sku }) => (await stockOf(sku))?.on_hand === units;
const setOnHand = (on_hand) => ({ sku }) => api("PUT", `/v1/inventory/${sku}`, { on_hand });

async function tenUnits(sku) {
  await setOnHand(10)({ sku });
  return { page: `stock?find=${sku}`, subject: sku, sku };
}

function fillCount(units) {
  fill("Units on the shelf", units);
  fill("Reason", "count");
}

async function previewFile(text) {
  chooseFile("stock.csv", text);
  await until(() => textOf("dialog").includes("left unchanged"), "the preview appears");
}

row({
  name: "Add SKU", button: "Add SKU", prepare: (sku) => ({ page: "stock", subject: "Stock", sku }),
  fill: ({ sku }) => fill("SKU", sku) && fill("Units on hand", "7"), isDone: hasOnHand(7),
  colleague: setOnHand(20), says: "exists already",
});

row({
  name: "Correct a stock", button: ({ sku }) => `Correct ${sku}`, prepare: tenUnits, fill: () => fillCount("9"), isDone: hasOnHand(9),
  colleague: setOnHand(20), says: "It has changed meanwhile", isMerged: hasOnHand(9),
});

const lacksFour = async ({ sku }) => (await stockOf(sku)).missing === 4;

row({
  name: "Count fewer units than are reserved", button: ({ sku }) => `Correct ${sku}`,
  prepare: async (sku) => {
    const made = await tenUnits(sku);
    await api("POST", "/v1/reservations", { items: [{ sku, quantity: 10 }], ttl: "1h" }, { "idempotency-key": sku });
    return made;
  },
  fill: () => fillCount("6"), isDone: lacksFour,
  colleague: setOnHand(20), says: "It has changed meanwhile", isMerged: lacksFour,
});

const isRemoved = async ({ sku }) => await stockOf(sku) === null;

row({
  name: "Remove a SKU", button: ({ sku }) => `Remove ${sku}`, prepare: tenUnits, isDone: isRemoved,
  colleague: setOnHand(20), says: "20 units on hand", isMerged: isRemoved,
});

row({
  name: "Import stock", button: "Import", prepare: async (sku) => ({ ...(await tenUnits(sku)), subject: "Stock" }),
  fill: ({ sku }) => previewFile(`sku,on_hand\n${sku},12\n`), isDone: hasOnHand(12),
  colleague: setOnHand(20), says: "Check the new preview", isMerged: hasOnHand(12),
});

row({
  name: "The SKUs that an import has refused", button: "Import", prepare: () => ({ page: "stock", subject: "Stock" }),
  fill: async () => {
    await previewFile("sku,on_hand\nimport,1\n");
    press("Import");
    await until(() => textOf("dialog[open]").includes("Some SKUs were not imported"), "the refused SKUs are listed");
  },
});

row({ name: "Export stock", button: "Export", prepare: async (sku) => ({ ...(await tenUnits(sku)), subject: "Stock" }) });

row({
  name: "Export orders", button: "Export",
  prepare: async (sku) => {
    await tenUnits(sku);
    const order = { customer_id: sku, currency: "EUR", payment: "external", items: [{ sku, quantity: 1, unit_price: 100 }] };
    await api("POST", "/v1/orders", order, { "idempotency-key": sku });
    return { page: "orders", subject: "Orders" };
  },
});
