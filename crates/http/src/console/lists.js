// Parts of the pages that show a list: its filters, and the links to its other pages. A page that shows or checks only
// a part of a list says so.

/* global call, h, isIncompleteDate, link */
/* exported choice, filters, moreCases, PAGE, pager, partNotice, readList */

const PAGE = 25;
/** Maximum number of entries that one refresh reads from a list. */
const READ_MAX = 10_000;

/**
 * Reads a list until it ends, or until `most` entries have passed `keep`. `has_more` is true if the result may lack an
 * entry. `key` is the member that `starting_after` takes.
 */
async function readList(route, request = {}, { key = "id", keep = () => true, most = READ_MAX } = {}) {
  const data = [];
  let last;
  for (let read = 0; read < READ_MAX && data.length < most;) {
    const page = await call(route, { ...request, query: { ...request.query, limit: 100, starting_after: last } });
    data.push(...page.data.filter(keep));
    if (!page.has_more || page.data.length === 0) return { data, has_more: page.has_more };
    read += page.data.length;
    last = page.data.at(-1)[key];
  }
  return { data, has_more: true };
}

/** Says that a page has read only a part of a list. */
const partNotice = (entries) =>
  h("p", { class: "notice warn", "data-key": `part ${entries}` }, `There are too many ${entries} to read them all, so this page may be incomplete.`);

/** The last case of a concern that has read only a part of its list. It has no case if the list was whole. */
function moreCases({ has_more }, entries, address) {
  const why = `There are too many ${entries} to show or check them all here.`;
  return has_more ? [{ key: `more ${entries}`, what: `More ${entries}`, why, since: null, actions: address && h("a", { href: address }, "Open") }] : [];
}

/** A labelled list to choose from. `options` holds pairs of value and name. */
function choice(label, name, options, chosen) {
  return h("label", { class: "field" }, h("span", {}, label),
    h("select", { name }, options.map(([value, text]) => h("option", { value, selected: value === chosen }, text))));
}

/** The form above a list. `apply` gets its values after each change, but not while a date is incomplete. */
function filters(apply, ...children) {
  const changed = (event) => {
    event.preventDefault();
    if ([...event.currentTarget.elements].some(isIncompleteDate)) return;
    apply(Object.fromEntries(new FormData(event.currentTarget)));
  };
  // A browser reports no change when the last part of a date is deleted.
  const onkeyup = (event) => {
    if (/date/.test(event.target.type) && event.target.value === "" && event.target.defaultValue !== "") changed(event);
  };
  return h("form", { class: "filters", role: "search", "data-key": "filters", onsubmit: changed, onchange: changed, onkeyup },
    children, h("button", { class: "unseen", tabindex: -1 }, "Find"));
}

/** Links to the first page of a list and to the next one. `next` is the last entry of this page, if more follow. */
function pager(path, query, next, [firstName, nextName]) {
  return h("p", { class: "actions", "data-key": "more" },
    query.after && h("a", { href: link([path].flat(), { ...query, after: "" }) }, firstName),
    next && h("a", { href: link([path].flat(), { ...query, after: next }) }, nextName));
}
