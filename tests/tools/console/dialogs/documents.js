// The dialog of the page Documents.

/* global api, row */

const isGone = async ({ path }) => await api("GET", path) === null;

row({
  name: "Delete a document", button: "Delete", isDone: isGone,
  prepare: async (name) => {
    const path = `/v1/documents/${name}/ada`;
    await api("PUT", path, { name: "Ada" });
    return { page: `documents/${name}/ada`, subject: "ada", path };
  },
  colleague: ({ path }) => api("PUT", path, { name: "Ada Lovelace" }), says: "It has changed meanwhile", isMerged: isGone,
});
