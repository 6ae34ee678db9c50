// The fields of a form that the user has changed.

/* global h, nodes */
/* exported editsOf, renewFields */

const isChoice = (control) => ["checkbox", "radio"].includes(control.type);
const controlsOf = (parent) => [...parent.querySelectorAll("[name]")].filter((control) => control.type !== "file");
const differs = (name, one, other) => JSON.stringify(one.getAll(name)) !== JSON.stringify(other.getAll(name));

/** The values that differ from `untouched`, by name. That of a checkbox is true or false. */
function editsOf(form, untouched) {
  const values = new FormData(form);
  const edited = controlsOf(form).filter(({ name }) => differs(name, values, untouched));
  return Object.fromEntries(edited.map(({ name, type }) => [name, type === "checkbox" ? values.has(name) : values.get(name)]));
}

/**
 * Replaces the content of `fields`, and keeps the user's edits. Returns the new untouched values, and a sentence for each
 * field whose new value an edit hides.
 */
function renewFields(fields, untouched, content) {
  const form = fields.closest("form");
  const typed = new FormData(form);
  const edits = editsOf(form, untouched);
  fields.replaceChildren(...nodes(content));
  const present = new FormData(h("form", {}, [...fields.cloneNode(true).childNodes]));
  const news = new Map();
  for (const control of controlsOf(fields).filter(({ name }) => Object.hasOwn(edits, name))) {
    const { name } = control;
    if (isChoice(control)) control.checked = typed.getAll(name).includes(control.value);
    else control.value = typed.get(name) ?? "";
    if (isChoice(control) || !differs(name, present, untouched)) continue;
    const label = control.closest("label")?.firstChild.textContent ?? name;
    news.set(name, `“${label}” is now ${present.get(name) ? `“${present.get(name)}”` : "empty"}, and your entry would replace that.`);
  }
  return [present, [...news.values()]];
}
