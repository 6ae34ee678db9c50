// The journal of a workflow as a timeline: its steps, attempts, waits and children.

/* global callExactly, count, h, hasEnded, inputText, json, runErrorLine, runLink, showRunError, span, svg, taskLink */
/* global time, words */
/* exported readJournal, showJournal, showStored */

/** Maximum number of characters of a value that are shown without a click. */
const INLINE_MAX = 60;

/** Entries that the Python worker makes for itself. It keeps a large value in pieces. */
const PIECE_PREFIX = "quorate:piece ";
const PATCH_PREFIX = "quorate:patch ";

/** The journal that was read last. It can have 8 MiB, so it is read again only after its run has changed. */
let lastJournal = { of: null, entries: [] };

async function readJournal({ id, kind, key, version, created_at }) {
  const of = `${id} ${created_at} ${version}`;
  if (lastJournal.of === of) return lastJournal.entries;
  const entries = [];
  for (;;) {
    const page = await callExactly("GET /v1/workflows/{kind}/{key}/journal", { id: [kind, key], query: { starting_after: entries.at(-1)?.name } });
    entries.push(...page.data);
    if (!page.has_more) break;
  }
  lastJournal = { of, entries };
  return entries;
}

function showJournal(run, entries) {
  const first = Date.parse(run.created_at);
  const last = Math.max(Date.parse(run.updated_at), hasEnded(run) ? first : Date.now());
  // The clocks of workers, nodes and this browser differ.
  const percent = (at) => Math.min(100, Math.max(0, (100 * (at - first)) / Math.max(1, last - first)));
  const bar = (from, to) => svg("svg", { class: "bar", "aria-hidden": "true" },
    svg("line", { x1: `${percent(from)}%`, x2: `${percent(to)}%`, y1: "50%", y2: "50%" }));
  const row = (key, tone, content, from, to) => h("li", { class: tone, "data-key": key }, h("div", {}, content),
    bar(Date.parse(from), to === undefined ? last : Date.parse(to)),
    h("p", { class: "when quiet" }, time(from, true), to !== from && h("small", {}, span(from, to))));
  const entryRow = (entry) => {
    const end = entry.status !== "open" ? entry.at : hasEnded(run) ? run.updated_at : undefined;
    const start = entry.started_at ?? entry.at;
    return row(`entry ${entry.name}`, entryTone(entry), describeEntry(entry), Date.parse(start) > Date.parse(end) ? end : start, end);
  };
  const ending = { succeeded: "good", failed: "bad", blocked: "bad", cancelled: "warn" }[run.status];
  return h("ol", { class: "timeline spans" },
    row("start", "", ["Started", run.input !== undefined && run.input !== null && showValue("Input", inputText(run.input), run.input)], run.created_at, run.created_at),
    entries.filter((entry) => !entry.name.startsWith(PIECE_PREFIX)).map(entryRow),
    ending !== undefined && row("end", ending, words(run.status), run.updated_at, run.updated_at));
}

function entryTone({ status, error, rejected }) {
  if (rejected) return "bad";
  if (status === "open") return error === undefined ? "accent" : "warn";
  return { failed: "bad", timeout: "warn", cancelled: "warn" }[status] ?? "";
}

function describeEntry(entry) {
  const { name, type, status, value, error, attempts, child, retry_at } = entry;
  if (name.startsWith(PATCH_PREFIX)) return [name.slice(PATCH_PREFIX.length), h("small", {}, `Patch of version ${value}`)];
  const outcome = error === "in progress" && status === "open" ? error : { failed: "failed", timeout: "timed out", cancelled: "cancelled", open: { step: "retrying", child: "in progress" }[type] }[status];
  const parts = [
    type === "wait" ? describeWait(entry) : { step: "Step", send: describeSend(entry) }[type] ?? describeChild(child),
    outcome,
    value?.$quorate === "question" && `question ${value.number}`,
    type === "step" && attempts > 0 && (attempts > 1 || status === "open") && count(attempts, "attempt"),
    retry_at && ["next at ", time(retry_at, true)],
  ].filter(Boolean);
  return [
    name,
    h("small", {}, parts.map((part, at) => [at > 0 && " · ", part])),
    value !== undefined && value !== null && showValue("Value", JSON.stringify(value), value),
    error !== undefined && error !== outcome && h("details", {}, h("summary", { class: "quiet" }, runErrorLine(error)), showRunError(error)),
  ];
}

function describeSend({ value, rejected }) {
  if (rejected) return "Question rejected";
  return value === undefined ? "Message" : "Reply";
}

function describeChild(child) {
  if (child?.task !== undefined) return ["Child task ", taskLink(child.task)];
  return child?.workflow === undefined ? "Child" : ["Child workflow ", runLink("workflow", child.workflow)];
}

function describeWait({ any = [], status, winner }) {
  const isOpen = status === "open";
  if (any.length === 1 && any[0].until !== undefined) return [isOpen ? "Sleeps until " : "Sleep until ", time(any[0].until, true)];
  const source = ({ signal, child }) => (signal === undefined ? `the child ${child}` : `the signal ${signal}`);
  if (status === "done" && any[winner] !== undefined && any[winner].until === undefined) return `Got ${source(any[winner])}`;
  const events = any.filter((one) => one.until === undefined).map(source);
  const limit = any.find((one) => one.until !== undefined);
  return [isOpen ? "Waits" : "Wait", events.length > 0 && ` for ${events.join(" or ")}`, limit && [" until ", time(limit.until, true)]];
}

/** Describes a value that only a client can read. */
function envelopeText(value) {
  if (value?.$quorate === "large") return `A large value of ${value.bytes.toLocaleString()} bytes`;
  return value?.$quorate === "codec" ? "A value that the app's codec has encoded" : null;
}

const showStored = (value) => (envelopeText(value) ? h("p", { class: "quiet" }, envelopeText(value)) : json(value));

function showValue(label, text, value) {
  if (value?.$quorate === "question") return showValue(label, JSON.stringify(value.data), value.data);
  if (envelopeText(value)) return h("small", { class: "quiet" }, envelopeText(value));
  if (text.length <= INLINE_MAX) return h("small", { class: "code" }, text);
  return h("details", {}, h("summary", { class: "quiet" }, `${label}: ${text.slice(0, INLINE_MAX)}…`), json(value));
}
