// Documents: the collections, the documents of one collection with a query on its indexes, and one document.

/* global addPage, ask, attempt, button, call, callExactly, card, change, choice, empty, field, filters, h, json, link */
/* global PAGE, pager, problem, table, time */

/** Maximum number of characters of a document in a list. */
const EXCERPT_MAX = 200;
/** The largest result of a query that each refresh counts again. */
const RECOUNTED_MAX = 1000;

addPage({
  path: "documents", group: "Work", name: "Documents", icon: "M9 2H4.5a1 1 0 0 0-1 1v10a1 1 0 0 0 1 1h7a1 1 0 0 0 1-1V5.5L9 2ZM9 2v3.5h3.5M6 8.5h4M6 11h4",
  load: async ([collection, id], query, before) => {
    if (collection === undefined) return call("GET /v1/documents", { query: { limit: PAGE, starting_after: query.after } });
    if (id === undefined) return findDocuments(collection, query, before);
    // A document can be `null`, which the frame takes for missing data.
    return { value: await callExactly("GET /v1/documents/{collection}/{id}", { id: [collection, id] }) };
  },
  head: (_, [collection, id]) => (id === undefined
    ? collection !== undefined && { above: h("a", { href: link(["documents"]) }, "Documents"), title: collection }
    : { above: h("a", { href: link(["documents", collection]) }, `Documents of ${collection}`), title: id,
      actions: button("Delete", () => askToDeleteDocument([collection, id])) }),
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
  const conditions = conditionsOf(index, query);
  const find = (more) => attempt(callExactly("GET /v1/documents/{collection}", { id, query: { ...conditions, ...more } }));
  // With conditions, a count reads all matching keys. So it repeats only while that is cheap.
  const isCostly = Object.values(conditions).some(Boolean) && before !== null && !before.refusal && !(before.count <= RECOUNTED_MAX);
  const counting = isCostly ? { value: before } : find({ count: true });
  const [page, counted] = await Promise.all([find({ limit: PAGE, starting_after: query.after, fields: query.fields }), counting]);
  if (page.error && ![400, 409, 422].includes(page.error.status)) throw page.error;
  return { data: [], ...page.value, refusal: page.error, count: counted.value?.count, indexes, index };
}

/** The parameters for the form's values. A value in brackets is a list of values. */
function conditionsOf(index, query) {
  const given = index.filter((name) => query[`is.${name}`]);
  const conditions = Object.fromEntries(given.map((name) => {
    const value = query[`is.${name}`];
    return [`${value.startsWith("[") ? "in" : "eq"}.${name}`, value];
  }));
  const { prefix, gte, lte } = query;
  const isLastOpen = given.length === index.length - 1 && !given.includes(index.at(-1));
  return { ...conditions, ...(index.length > 0 && { prefix, gte, lte }), order: isLastOpen ? index.at(-1) : null };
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
      last && [input(`${last} begins with`, "prefix"), input(`${last} from`, "gte"), input(`${last} to`, "lte")]),
    refusal ? h("div", { "data-key": "refusal" }, problem(refusal))
      : count > 0 && h("p", { "data-key": "count", class: "quiet" }, `${count.toLocaleString()} ${count === 1 ? "document" : "documents"}`),
    !refusal && h("div", { "data-key": "documents" }, data.length === 0 ? empty("No documents.") : table("Documents", data, (one) => one.id, [
      ["Id", (one) => h("a", { href: link(["documents", collection, one.id]) }, h("span", { class: "line" }, one.id)), "lead"],
      ["Document", (one) => h("span", { class: "line code" }, JSON.stringify(one.document).slice(0, EXCERPT_MAX)), "wide"],
      ["Changed", (one) => time(one.updated_at), "number labelled"],
      ["Expires", (one) => time(one.expires_at), "number labelled"],
    ], "linked")),
    pager(["documents", collection], query, has_more && (data.at(-1).cursor ?? data.at(-1).id), ["First documents", "More documents"]),
  ];
}

function askToDeleteDocument([collection, id]) {
  ask({
    title: `Delete ${id}?`, confirm: "Delete", isDanger: true,
    content: h("p", {}, "This cannot be undone."),
    act: async () => {
      await change("DELETE /v1/documents/{collection}/{id}", { id: [collection, id] });
      location.hash = link(["documents", collection]);
    },
  });
}
