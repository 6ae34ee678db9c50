// Documents: the collections, the documents of one collection with a query on its indexes, and one document.

/* global addPage, ask, attempt, call, callExactly, card, changeButton, choice, empty, field, filters, h, json, link */
/* global PAGE, pager, parseExactly, problem, table, time */

/** Maximum number of characters of a document in a list. */
const EXCERPT_MAX = 200;
/** The largest result of a query that each refresh counts again. */
const RECOUNTED_MAX = 1000;
/** A lower bound that finds all numbers. */
const LOWEST_NUMBER = "-1e999999";

const readDocument = (id) => callExactly("GET /v1/documents/{collection}/{id}", { id, withVersion: true });

addPage({
  path: "documents", group: "Work", name: "Documents", icon: "M9 2H4.5a1 1 0 0 0-1 1v10a1 1 0 0 0 1 1h7a1 1 0 0 0 1-1V5.5L9 2ZM9 2v3.5h3.5M6 8.5h4M6 11h4",
  load: async ([collection, id], query, before) => {
    if (collection === undefined) return call("GET /v1/documents", { query: { limit: PAGE, starting_after: query.after } });
    if (id === undefined) return findDocuments(collection, query, before);
    return readDocument([collection, id]);
  },
  head: (data, [collection, id]) => (id === undefined
    ? collection !== undefined && { above: h("a", { href: link(["documents"]) }, "Documents"), title: collection }
    : { above: h("a", { href: link(["documents", collection]) }, `Documents of ${collection}`), title: id,
      actions: deleteDocumentButton([collection, id], data) }),
  show: (data, [collection, id], query) => {
    if (collection === undefined) return showCollections(data, query);
    return id === undefined ? showDocuments(collection, data, query) : card("Document", json(data.value));
  },
});

/** A page of documents with their number, and the indexes of the collection. A refused query leaves its form in place. */
async function findDocuments(id, query, before) {
  const declared = await attempt(call("GET /v1/collections/{collection}", { id }));
  const indexes = (declared.value?.indexes ?? []).map((index) => index.fields);
  const index = indexes.find((fields) => fields.join(", ") === query.index) ?? [];
  const conditions = await conditionsOf(id, index, query);
  const find = (more) => attempt(callExactly("GET /v1/documents/{collection}", { id, query: { ...conditions, ...more } }));
  // With conditions, a count reads all matching keys. So it repeats only while that is cheap.
  const isCostly = Object.values(conditions).some(Boolean) && before !== null && !before.refusal && !(before.count <= RECOUNTED_MAX);
  const counting = isCostly ? { value: before } : find({ count: true });
  const [page, counted] = await Promise.all([find({ limit: PAGE, starting_after: query.after, fields: query.fields }), counting]);
  if (page.error && ![400, 409, 422].includes(page.error.status)) throw page.error;
  return { data: [], ...page.value, refusal: page.error, count: counted.value?.count, indexes, index };
}

/** The parameters for the form's values. The prefix, the bounds and the order always name their field. */
async function conditionsOf(id, index, query) {
  if (index.length === 0) return {};
  const open = openFields(index, query);
  const given = index.filter((name) => !open.includes(name));
  const equal = Object.fromEntries(given.map((name) => [`in.${name}`, JSON.stringify(meaningsOf(query[`is.${name}`]))]));
  const last = index.at(-1);
  const { prefix, gte, lte, order } = query;
  const isSorted = prefix || gte || lte || (open.includes(last) && (order || open.length === 1));
  if (!isSorted) return equal;
  const sorted = { ...equal, order: order ? `-${last}` : last };
  return { ...sorted, prefix, ...await boundsOf(id, sorted, { gte, lte }) };
}

/** The fields of the index that have no value in the form. */
const openFields = (index, query) => index.filter((name) => !query[`is.${name}`]);

/** The values that a typed text can stand for: the text itself, and its value or its list of values as JSON. */
function meaningsOf(text) {
  const isScalar = (value) => value === null || typeof value !== "object" || JSON.isRawJSON?.(value);
  try {
    const values = [parseExactly(text)].flat();
    return values.every(isScalar) ? [text, ...values] : [text];
  } catch {
    return [text];
  }
}

/** Digits are a number, unless the field has no numbers. A postal code, for example, is often a text. */
async function boundsOf(id, sorted, bounds) {
  const given = Object.entries(bounds).filter(([, text]) => text);
  if (given.length > 0 && given.every(([, text]) => /^\s*-?(0|[1-9]\d*)(\.\d+)?(e[+-]?\d+)?\s*$/i.test(text))) {
    const numbers = await attempt(call("GET /v1/documents/{collection}", { id, query: { ...sorted, gte: LOWEST_NUMBER, limit: 1 } }));
    if (numbers.value?.data.length !== 0) return bounds;
  }
  return Object.fromEntries(given.map(([name, text]) => [name, /^"[^"\\]*"$/.test(text) ? text : JSON.stringify(text)]));
}

/** The form offers only declared indexes. So a query that has none lacks the value of a leading field. */
function explained(refusal, index, query) {
  const [first] = openFields(index, query);
  if (refusal.code !== "no-index" || first === undefined) return refusal;
  return { message: `This index finds documents by ${first} first. Enter a value for it, or choose another index.` };
}

function showCollections({ data, has_more }, query) {
  return [
    h("div", { "data-key": "collections" }, data.length === 0
      ? empty("No documents yet.", "A collection appears with its first document.")
      : table("Collections", data, (one) => one.name, [
        ["Collection", (one) => h("a", { href: link(["documents", one.name]) }, one.name)],
        ["Documents", (one) => one.documents.toLocaleString(), "number end"],
      ], "linked")),
    pager("documents", query, has_more && data.at(-1).name, ["First collections", "More collections"]),
  ];
}

function showDocuments(collection, { data, has_more, refusal, count, indexes, index }, query) {
  const find = ({ id, ...asked }) => {
    const kept = (asked.index ?? "") === (query.index ?? "") ? asked : { index: asked.index, fields: asked.fields };
    location.hash = id === "" ? link(["documents", collection], kept) : link(["documents", collection, id]);
  };
  const input = (label, name, placeholder = "") => field(label, name, { value: query[name] ?? "", placeholder, size: 16 });
  const choices = [["", "None"], ...indexes.map((fields) => [fields.join(", "), fields.join(", ")])];
  const last = index.at(-1);
  return [
    filters(find, field("Id", "id", { type: "search", placeholder: "Open the document with this id" }),
      input("Only fields", "fields", "name,to.email"),
      indexes.length > 0 && choice("Index", "index", choices, index.join(", ")),
      index.map((name) => input(`${name} is`, `is.${name}`, 'a, or ["a","b"]')),
      last && [input(`${last} begins with`, "prefix"), input(`${last} from`, "gte"), input(`${last} to`, "lte"),
        choice("Order", "order", [["", "Lowest or oldest first"], ["descending", "Highest or newest first"]], query.order ?? "")]),
    refusal ? h("div", { "data-key": "refusal" }, problem(explained(refusal, index, query)))
      : count > 0 && h("p", { "data-key": "count", class: "quiet" }, `${count.toLocaleString()} ${count === 1 ? "document" : "documents"}`),
    !refusal && h("div", { "data-key": "documents" }, data.length === 0 ? empty("No documents.") : table("Documents", data, (one) => one.id, [
      ["Id", (one) => h("a", { href: link(["documents", collection, one.id]) }, h("span", { class: "line" }, one.id)), "lead"],
      ["Document", (one) => h("span", { class: "line code" }, JSON.stringify(one.document).slice(0, EXCERPT_MAX)), "wide"],
      ["Created", (one) => time(one.created_at), "number labelled"],
      ["Changed", (one) => time(one.updated_at), "number labelled"],
      ["Expires", (one) => time(one.expires_at), "number labelled"],
    ], "linked")),
    pager(["documents", collection], query, has_more && (data.at(-1).cursor ?? data.at(-1).id), ["First documents", "More documents"]),
  ];
}

function deleteDocumentButton([collection, id], seen) {
  return changeButton("Delete", { route: "DELETE /v1/documents/{collection}/{id}", id: [collection, id] }, (change) => ask({
    title: `Delete ${id} from ${collection}?`, confirm: "Delete", isDanger: true,
    seen, read: () => readDocument([collection, id]),
    content: ({ value }) => [json(value), h("p", {}, "This cannot be undone.")],
    act: () => change({}), next: link(["documents", collection]),
  }));
}
