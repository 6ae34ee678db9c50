// Documents: the collections, the documents of one collection, and one document.

/* global addPage, ask, button, call, callExactly, card, change, empty, field, filters, h, json, link, PAGE, pager */
/* global table, time */

/** Maximum number of characters of a document in a list. */
const EXCERPT_MAX = 200;

addPage({
  path: "documents", group: "Work", name: "Documents", icon: "M9 2H4.5a1 1 0 0 0-1 1v10a1 1 0 0 0 1 1h7a1 1 0 0 0 1-1V5.5L9 2ZM9 2v3.5h3.5M6 8.5h4M6 11h4",
  load: async ([collection, id], { after }) => {
    const query = { limit: PAGE, starting_after: after };
    if (collection === undefined) return call("GET /v1/documents", { query });
    if (id === undefined) return callExactly("GET /v1/documents/{collection}", { id: collection, query });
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

function showDocuments(collection, { data, has_more }, query) {
  const open = ({ id }) => {
    if (id !== "") location.hash = link(["documents", collection, id]);
  };
  return [
    filters(open, field("Id", "id", { type: "search", placeholder: "Open the document with this id" })),
    h("div", { "data-key": "documents" }, data.length === 0 ? empty("No documents.") : table("Documents", data, (one) => one.id, [
      ["Id", (one) => h("a", { href: link(["documents", collection, one.id]) }, h("span", { class: "line" }, one.id)), "lead"],
      ["Document", (one) => h("span", { class: "line code" }, JSON.stringify(one.document).slice(0, EXCERPT_MAX)), "wide"],
      ["Changed", (one) => time(one.updated_at), "number labelled"],
      ["Expires", (one) => time(one.expires_at), "number labelled"],
    ], "linked")),
    pager(["documents", collection], query, has_more && data.at(-1).id, ["First documents", "More documents"]),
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
