// The output of a workflow: the values that the latest execution of each step has emitted.

/* global callExactly, count, h */
/* exported readOutput, showOutput */

/** Maximum number of characters that are shown for a step. Earlier ones are left out. */
const OUTPUT_SHOWN_MAX = 20000;

/** The output that was read last. A later read gets only the items after its cursor. */
let lastOutput = { of: null };

async function readOutput({ id, kind, key, version, created_at }) {
  const of = `${id} ${created_at}`;
  // Two reads may overlap, so each one changes a copy.
  const output = lastOutput.of === of ? structuredClone(lastOutput) : { of, steps: new Map(), isTruncated: false };
  for (let hasMore = output.version !== version; hasMore;) {
    const page = await callExactly("GET /v1/workflows/{kind}/{key}/output", { id: [kind, key], query: { starting_after: output.cursor } });
    page.data.forEach((item) => addOutput(output, item));
    [output.cursor, hasMore] = [page.cursor, page.has_more];
  }
  lastOutput = { ...output, version };
  return lastOutput;
}

function addOutput(output, { type, step, execution, value }) {
  if (type === "reset") Object.assign(output, { steps: new Map(), isTruncated: false });
  if (type === "truncated") output.isTruncated = true;
  if (type === "retry") output.steps.delete(step);
  if (type !== "output") return;
  const { text = "", values = 0, isCut = false } = output.steps.get(step) ?? {};
  const added = typeof value === "string" ? value : `${JSON.stringify(value)}\n`;
  const all = text + added;
  output.steps.set(step, { execution, values: values + 1, text: all.slice(-OUTPUT_SHOWN_MAX), isCut: isCut || all.length > OUTPUT_SHOWN_MAX });
}

function showOutput({ steps, isTruncated }) {
  const showStep = ([step, { execution, values, text, isCut }]) => h("div", { "data-key": `output ${step}` },
    h("p", {}, step, " ", h("small", { class: "quiet" }, count(values, "value"), execution > 1 && ` · execution ${execution}`,
      isCut && ` · only the last ${OUTPUT_SHOWN_MAX.toLocaleString()} characters are shown`)),
    h("pre", { class: "text", tabindex: 0 }, text));
  return [[...steps].map(showStep), isTruncated && h("p", { class: "quiet" }, "The output has reached its limit. Later values are dropped.")];
}
