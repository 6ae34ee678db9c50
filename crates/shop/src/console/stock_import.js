// Imports a stock file, after a preview of what it changes.

/* global ask, call, count, field, h, isRefusal, notify, onShelf, randomKey, table, unitsText */
/* exported askToImport */

const IMPORT = "POST /v1/inventory/import";
const MEDIA_TYPES = { json: "application/json", jsonl: "application/jsonl", ndjson: "application/jsonl" };
const COLUMN_MEANINGS = {
  sku: "the SKU", on_hand: "the units that are not sold", counted: "the count on the shelf", backorder_limit: "the backorder limit", location: "the location",
};
/** Rows of each kind that a dialog lists. */
const ROWS_SHOWN = 100;

function askToImport() {
  /** The chosen file: `{key}`, and after its dry run `body` and `report`, or `error`. */
  let chosen = null;
  const choose = async ({ target: { files: [file] } }) => {
    const current = file === undefined ? null : { key: randomKey() };
    chosen = current;
    dialog.redraw();
    if (current !== null) Object.assign(current, await previewImport(file).catch((error) => ({ error })));
    dialog.redraw();
  };
  const dialog = ask({
    title: "Import stock", confirm: "Import", isWide: true,
    content: field("File", "file", { type: "file", required: true, onchange: choose },
      "CSV or JSON Lines, with a column of SKUs and one of units. Name that column \"Counted\" if you counted the shelf."),
    preview: () => {
      if (chosen === null) return "Choose a file. Nothing changes until you confirm the preview.";
      if (chosen.error !== undefined) return importErrors(chosen.error);
      return chosen.report === undefined ? "Checking the file …" : importReport(chosen.report);
    },
    act: async () => {
      if (chosen.error !== undefined) throw new Error("Nothing was imported. Correct the file, and choose it again.");
      if (chosen.report === undefined) throw new Error("Nothing was imported yet. Check the preview, then confirm again.");
      const report = await call(IMPORT, { body: chosen.body, headers: { "idempotency-key": chosen.key } }).catch((error) => {
        if (!isRefusal(error)) error.message += " A part may have been imported. You can safely try again.";
        throw error;
      });
      notify(`${count(report.imported, "SKU")} imported.`);
      // After this dialog has closed.
      if (report.refused.length > 0) setTimeout(() => showRefused(report));
    },
  });
}

/** Copies the file's bytes, so the import sends what the preview has checked. The server detects their encoding. */
async function previewImport(file) {
  const extension = /\.(json|jsonl|ndjson)$/i.exec(file.name)?.[1].toLowerCase();
  const body = new Blob([await file.arrayBuffer()], { type: MEDIA_TYPES[extension] ?? "text/csv" });
  return { body, report: await call(IMPORT, { body, query: { dry_run: true } }) };
}

function showRefused(report) {
  ask({ title: "Some SKUs were not imported", confirm: "Done", isWide: true, preview: () => refusedRows(report), act: () => {} });
}

function importErrors(error) {
  const { errors = [], more_errors: more = 0 } = error.problem ?? {};
  if (errors.length === 0) return h("p", { class: "bad" }, error.message);
  return h("div", { class: "stack tight", "data-key": "errors" },
    h("p", { class: "bad" }, h("b", {}, `The file has ${count(errors.length + more, "error")}, so it cannot be imported.`)),
    h("ul", { class: "rows" }, errors.map(({ field: name, line, detail }) => h("li", {}, line === undefined ? `${name}: ${detail}` : detail))),
    more > 0 && h("small", {}, `These are the first ${errors.length}.`));
}

function importReport(report) {
  const { columns, created, changed, unchanged, skipped, unshipped, warnings } = report;
  const levels = [
    ["On hand", (row) => row.on_hand.toLocaleString(), "number labelled"],
    ["Unshipped", (row) => unitsText(row.unshipped), "number labelled"],
    ["On the shelf", (row) => unitsText(onShelf(row)), "number labelled"],
  ];
  const notes = [["Note", (row) => row.detail]];
  return h("div", { class: "stack tight", "data-key": "report" },
    h("p", {}, h("b", {}, `${count(created.count, "SKU")} will be added, ${changed.count.toLocaleString()} changed, and ${unchanged.toLocaleString()} left unchanged.`)),
    h("p", {}, Object.entries(columns).map(([name, header]) => `"${header}" is read as ${COLUMN_MEANINGS[name] ?? name}.`).join(" ")),
    unshipped.count > 0 && h("p", { class: "notice warn" },
      `Sold units of ${count(unshipped.count, "SKU")} are still on the shelf. If the file counts them, they will be sold twice: name its column "Counted" instead.`),
    refusedRows(report),
    rowGroup("With unshipped units", unshipped, levels, "warn"),
    rowGroup("Warnings", warnings, notes, "warn"),
    rowGroup("Skipped rows", skipped, notes, "warn"),
    rowGroup("Changed", changed, levels),
    rowGroup("New", created, levels));
}

const refusedRows = ({ refused }) => rowGroup("Refused", { count: refused.length, rows: refused }, [["Reason", (row) => row.detail]], "bad");

/** Rows of one kind. Short groups, and those with a `tone`, are open at first. */
function rowGroup(name, { count: all, rows }, columns, tone = null) {
  const shown = rows.slice(0, ROWS_SHOWN);
  return all > 0 && h("details", { "data-key": name, open: tone !== null || all <= 10 },
    h("summary", { class: tone }, `${name}: ${all.toLocaleString()}`),
    h("div", { class: "rows" }, table(name, shown, (row) => row.sku, [
      ["SKU", (row) => [row.sku || "–", row.line && h("span", { class: "quiet" }, ` · line ${row.line}`)], "wide"], ...columns])),
    all > shown.length && h("small", {}, `These are the first ${shown.length}.`));
}
