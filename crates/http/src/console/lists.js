// Parts of the pages that show a list: its filters, and the links to its other pages.

/* global h, link */
/* exported choice, filters, PAGE, pager */

const PAGE = 25;

/** A labelled list to choose from. `options` holds pairs of value and name. */
function choice(label, name, options, chosen) {
  return h("label", { class: "field" }, h("span", {}, label),
    h("select", { name }, options.map(([value, text]) => h("option", { value, selected: value === chosen }, text))));
}

/** The form above a list. `apply` gets its values after each change. */
function filters(apply, ...children) {
  const changed = (event) => {
    event.preventDefault();
    apply(Object.fromEntries(new FormData(event.currentTarget)));
  };
  return h("form", { class: "filters", role: "search", "data-key": "filters", onsubmit: changed, onchange: changed },
    children, h("button", { class: "unseen", tabindex: -1 }, "Find"));
}

/** Links to the first page of a list and to the next one. `next` is the last entry of this page, if more follow. */
function pager(path, query, next, [firstName, nextName]) {
  return h("p", { class: "actions", "data-key": "more" },
    query.after && h("a", { href: link([path].flat(), { ...query, after: "" }) }, firstName),
    next && h("a", { href: link([path].flat(), { ...query, after: next }) }, nextName));
}
