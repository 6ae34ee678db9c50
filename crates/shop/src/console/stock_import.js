// Imports a stock file. It sends the changes that the preview has shown, each with the version of its stock.

/* global ask, call, choice, count, field, h, notify, onShelf, sentences, table, unitsText */
/* exported askToImport */

const MEDIA_TYPES = { json: "application/json", jsonl: "application/jsonl", ndjson: "application/jsonl" };
/** A byte order mark in the file takes precedence over the choice. */
const CHARSETS = [
  ["utf-8", "Unicode (UTF-8)"], ["windows-1252", "Western European (Windows-1252)"], ["windows-1250", "Central European (Windows-1250)"],
  ["windows-1251", "Cyrillic (Windows-1251)"], ["windows-1253", "Greek (Windows-1253)"], ["windows-1254", "Turkish (Windows-1254)"],
  ["windows-1255", "Hebrew (Windows-1255)"], ["windows-1256", "Arabic (Windows-1256)"], ["windows-1257", "Baltic (Windows-1257)"],
  ["windows-1258", "Vietnamese (Windows-1258)"], ["windows-874", "Thai (Windows-874)"], ["shift_jis", "Japanese (Shift JIS)"],
  ["gb18030", "Simplified Chinese (GB18030)"], ["big5", "Traditional Chinese (Big5)"], ["euc-kr", "Korean (EUC-KR)"],
  ["macintosh", "Western European (Mac)"], ["utf-16le", "Unicode (UTF-16LE)"], ["utf-16be", "Unicode (UTF-16BE)"],
];
const COLUMN_MEANINGS = {
  sku: "the SKU", on_hand: "the units that are not sold", counted: "the count on the shelf", backorder_limit: "the backorder limit", location: "the location",
};
const COLUMN_LABELS = {
  sku: "SKU", on_hand: "Units not sold", counted: "Count of the shelf", location: "Location", backorder_limit: "Backorder limit",
};
/** A file has only one of these two columns. */
const OTHER_UNITS = { on_hand: "counted", counted: "on_hand" };
/** Rows of each kind that a dialog lists. */
const ROWS_SHOWN = 100;
/** SKUs that the message about an outdated preview names. */
const OUTDATED_NAMED = 5;

function askToImport(change) {
  /** The chosen file: `{source, body, headers, named}`, and after its dry run `report` or `error`. */
  let chosen = null;
  let charset = CHARSETS[0][0];
  const check = async (file, named) => {
    const current = file && { source: file.source, body: withCharset(file.source, charset), headers: file.headers, named };
    chosen = current;
    dialog.redraw(fields());
    if (current !== null) Object.assign(current, await previewImport(current));
    dialog.redraw(fields());
  };
  const chooseFile = ({ target }) => check(target.files.length === 0 ? null : { source: takeFile(target), headers: [] }, {});
  const chooseCharset = ({ target: { value } }) => {
    charset = value;
    // The headers can read differently now.
    check(chosen && { source: chosen.source, headers: [] }, {});
  };
  const chooseColumn = ({ target: { name, value } }) =>
    check(chosen, { ...chosen.named, ...(value !== "" && name in OTHER_UNITS && { [OTHER_UNITS[name]]: "" }), [name]: value });
  const fields = () => [
    field("File", "file", { type: "file", required: true, onchange: chooseFile },
      "CSV or JSON, with a column of SKUs and one of units. Exports of Shopify, WooCommerce, Square and other shops need no changes."),
    h("div", { "data-key": "charset", onchange: chooseCharset }, choice("Charset", "charset", CHARSETS, charset)),
    chosen?.headers.length > 0 && columnChoices(chosen, chooseColumn),
  ];
  const dialog = ask({
    title: "Import stock", confirm: "Import", isWide: true, content: fields(),
    preview: () => {
      if (chosen === null) return "Choose a file. Nothing changes until you confirm the preview.";
      if (chosen.error !== undefined) return importErrors(chosen.error);
      return chosen.report === undefined ? "Checking the file …" : importReport(chosen.report);
    },
    act: async () => {
      if (chosen.error !== undefined) throw new Error("Nothing was imported. Choose another charset or other columns, or correct the file and choose it again.");
      if (chosen.report === undefined) throw new Error("Nothing was imported yet. Check the preview, then confirm again.");
      const { changes, refused } = chosen.report;
      const done = changes.length === 0 ? { imported: 0, refused: [] } : await change({ body: changes, isInParts: true, isLong: true });
      const outdated = done.refused.filter(({ reason }) => reason === "version-mismatch");
      if (outdated.length > 0) {
        await check(chosen, chosen.named);
        throw new Error(outdatedText(done.imported, outdated));
      }
      notify(done.imported === 0 ? "No SKU was changed." : `${count(done.imported, "SKU")} imported.`);
      const left = [...refused, ...done.refused];
      // After this dialog has closed.
      if (left.length > 0) setTimeout(() => showRefused({ refused: left }));
    },
  });
}

function outdatedText(imported, outdated) {
  const more = outdated.length - OUTDATED_NAMED;
  const names = outdated.slice(0, OUTDATED_NAMED).map(({ sku }) => `“${sku}”`).join(", ") + (more > 0 ? ` and ${count(more, "more SKU")}` : "");
  const result = imported === 0 ? "nothing was done" : `only ${count(imported, "other SKU was", "other SKUs were")} imported`;
  return sentences(`The stock of ${names} has changed meanwhile, so ${result}`, "Check the new preview, then confirm again");
}

/**
 * Returns a copy of the chosen file, and puts that copy into the input. A browser reports no change if the user chooses
 * the file that the input has already, even if it was corrected since.
 */
async function takeFile(input) {
  const [file] = input.files;
  const extension = /\.(json|jsonl|ndjson)$/i.exec(file.name)?.[1].toLowerCase();
  const copy = new File([await file.arrayBuffer()], file.name, { type: MEDIA_TYPES[extension] ?? "text/csv" });
  const transfer = new DataTransfer();
  transfer.items.add(copy);
  if (input.files[0] === file) input.files = transfer.files;
  return copy;
}

async function withCharset(source, charset) {
  const bytes = await source;
  return new Blob([bytes], { type: `${bytes.type}; charset=${charset}` });
}

/** The result of a dry run. The headers come with the report, and also with the errors of a table. */
async function previewImport({ body, headers, named }) {
  try {
    const report = await call("POST /v1/inventory/import", { body: await body, query: { dry_run: true, changes: true, ...columnQuery(named) } });
    return { report, headers: report.headers ?? headers };
  } catch (error) {
    return { error, headers: error.problem?.headers ?? headers };
  }
}

const columnQuery = (named) => Object.fromEntries(Object.entries(named).map(([name, header]) => [`column.${name}`, header]));

function columnChoices({ headers, named }, onchange) {
  const options = [["", "Automatic"], ...[...new Set(headers)].map((header) => [header, header])];
  return h("div", { class: "field", role: "group", "aria-label": "Columns", "data-key": "columns", onchange },
    h("span", {}, "Columns"),
    h("div", { class: "filters" }, Object.entries(COLUMN_LABELS).map(([name, label]) => choice(label, name, options, named[name] ?? ""))));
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
  const { columns, created, changed, unchanged, refused, skipped, unshipped, warnings } = report;
  const levels = [
    ["On hand", (row) => row.on_hand.toLocaleString(), "number labelled"],
    ["Unshipped", (row) => unitsText(row.unshipped), "number labelled"],
    ["On the shelf", (row) => unitsText(onShelf(row)), "number labelled"],
  ];
  const notes = [["Note", (row) => row.detail]];
  return h("div", { class: "stack tight", "data-key": "report" },
    h("p", {}, h("b", {}, `${count(created.count, "SKU")} will be added, ${changed.count.toLocaleString()} changed, and ${unchanged.toLocaleString()} left unchanged.`),
      refused.length > 0 && h("b", { class: "bad" }, ` ${count(refused.length, "SKU")} will not be imported.`)),
    h("p", {}, Object.entries(columns).map(([name, header]) => `"${header}" is read as ${COLUMN_MEANINGS[name] ?? name}.`).join(" ")),
    unshipped.count > 0 && h("p", { class: "notice warn" },
      `Sold units of ${count(unshipped.count, "SKU")} are still on the shelf. If the file counts them, they will be sold twice: choose its column as "${COLUMN_LABELS.counted}" instead.`),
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
