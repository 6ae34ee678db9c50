// Workflows: their list, and one run with its timeline and its buttons.

/* global addPage, ask, callExactly, card, changeButton, count, facts, field, h, hasEnded, json, link, notify, oldest */
/* global parseJson, preview, quickButton, readJournal, readOutput, readRuns, runBadge, runErrorLine, runLink */
/* global sentences, showJournal, showOutput, showRunError, showRuns, showStored, span, tellReply, time */

/** From this number of entries on, `ctx.should_restart` is true. */
const RESTART_ENTRIES = 800;

const readWorkflow = (id) => callExactly("GET /v1/workflows/{kind}/{key}", { id });

addPage({
  path: "workflows", group: "Work", name: "Workflows", every_ms: 2000,
  icon: "M2.5 2.5h4v4h-4ZM9.5 9.5h4v4h-4ZM4.5 6.5v3a2 2 0 0 0 2 2h3",
  load: async ([kind, key], query) => {
    const list = (page) => callExactly("GET /v1/workflows", { query: { ...page, kind: query.kind } });
    if (key === undefined) return readRuns("workflow", query, list, readWorkflow);
    const run = await readWorkflow([kind, key]);
    return { run, entries: await readJournal(run), output: await readOutput(run) };
  },
  head: ({ run }) => run !== undefined && {
    above: h("a", { href: link(["workflows"], { kind: run.kind }) }, `Workflows of ${run.kind}`), title: run.key,
    beside: runBadge(run), below: waitingText(run), actions: workflowActions(run),
  },
  show: (data, _, query) => (data.run !== undefined ? showWorkflow(data) : showRuns("workflow", data, query, [
    ["Details", (run) => (run.error === undefined ? h("span", { class: "line quiet" }, waitingText(run)) : preview(runErrorLine(run.error), "bad")), "wide"],
    ["Started", (run) => time(run.created_at, true), "number end"],
  ])),
});

function waitingText({ status, waiting_for: all = [], next_attempt_at: next }) {
  // Its waits stay open, but none of them lets it go on.
  if (status === "blocked") return null;
  if (all.length === 0) return next && ["Continues at ", time(next, true)];
  // Beside other waits, a time is usually their timeout.
  const events = all.filter((one) => one.type !== "time");
  if (events.length === 0) return ["Sleeps until ", time(oldest(all.map((one) => one.until)), true)];
  const [{ type, name }] = events;
  const first = { signal: `the signal ${name}`, child: `the child ${name}`, retry: `the next attempt of ${name}` }[type];
  return `Waits for ${first}${events.length > 1 ? `, and ${events.length - 1} more` : ""}`;
}

function showWorkflow({ run, entries, output }) {
  const errorTitle = { blocked: "Why it is blocked", failed: "Error" }[run.status] ?? "Last error";
  return [
    run.error !== undefined && card(errorTitle, showRunError(run.error)),
    run.result !== undefined && card("Result", showStored(run.result)),
    !hasEnded(run) && run.progress !== null && card("Progress", json(run.progress)),
    output.steps.size > 0 && card("Output", showOutput(output)),
    card("Timeline", showJournal(run, entries)),
    card("Details", facts([
      run.parent && ["Parent", runLink(run.parent.type, run.parent)],
      ["Code version", run.code_version],
      run.entries >= RESTART_ENTRIES && !hasEnded(run) && ["Journal", `${run.entries} of 1,000 entries; the workflow should restart`],
      run.worker && ["Worker", run.worker],
      run.attempts > 0 && ["Failed attempts in a row", run.attempts],
      run.unread_signals > 0 && ["Not taken", count(run.unread_signals, "signal")],
      ["Started", time(run.created_at, true)],
      [hasEnded(run) ? "Ended" : "Last change", time(run.updated_at, true)],
      hasEnded(run) && ["From start to end", span(run.created_at, run.updated_at)],
      run.deadline_at && ["Deadline", time(run.deadline_at, true)],
      run.trace_id && ["Trace", h("span", { class: "code" }, run.trace_id)],
    ])),
  ];
}

function workflowActions(run) {
  const target = (route) => ({ route, id: [run.kind, run.key] });
  const asking = (name, route, open) => changeButton(name, target(route), (change) => open(run, change));
  if (hasEnded(run)) return asking("Delete", "DELETE /v1/workflows/{kind}/{key}", askToDeleteWorkflow);
  return [
    run.status === "blocked" && quickButton("Resume", target("POST /v1/workflows/{kind}/{key}/resume"), "The workflow is queued again.", { style: "main" }),
    asking("Send signal", "POST /v1/workflows/{kind}/{key}/signals/{name}", askForSignal),
    asking("Ask", "POST /v1/workflows/{kind}/{key}/calls/{name}", askQuestion),
    asking("Cancel workflow", "POST /v1/workflows/{kind}/{key}/cancel", askToCancelWorkflow),
  ];
}

const awaitedSignals = (run) => run.waiting_for.filter((one) => one.type === "signal").map((one) => one.name);

/** The options of `ask` that each dialog of a workflow has. A key can start a new run, which has another `created_at`. */
const aboutWorkflow = (run, factsOf) => ({
  subject: `Workflow ${run.kind} ${run.key}`, seen: run, read: () => readWorkflow([run.kind, run.key]),
  factsOf: (seen) => [seen.created_at, hasEnded(seen), factsOf(seen)], isPossible: (seen) => hasEnded(seen) === hasEnded(run),
});

function awaitedText(run) {
  const names = awaitedSignals(run);
  return h("p", {}, names.length === 0 ? "It waits for no signal at present." : `It waits for ${names.map((name) => `“${name}”`).join(" or ")}.`);
}

const signalIn = (form, { kind, key }) => ({ id: [kind, key, form.get("name")], body: parseJson("The data", form.get("data"), null) });

function askForSignal(run, change) {
  ask({
    ...aboutWorkflow(run, awaitedSignals), versionOf: null, title: "Send a signal", confirm: "Send",
    content: (seen) => [
      awaitedText(seen),
      field("Name", "name", { required: true, value: awaitedSignals(seen)[0] }),
      field("Data", "data", { placeholder: "null" }, "As JSON. The signal is kept until the workflow takes it."),
    ],
    act: (form) => change(signalIn(form, run)).then(() => notify("The signal is sent.")),
  });
}

/** A wait for a signal also takes a question with its name, and the node cannot tell which of them the code expects. */
function askQuestion(run, change) {
  ask({
    ...aboutWorkflow(run, awaitedSignals), versionOf: null, title: "Ask a question", confirm: "Send question",
    content: [
      field("Name", "name", { required: true }, "The name under which the workflow's code takes the question."),
      field("Data", "data", { placeholder: "null" }, "As JSON. The reply appears in the timeline."),
    ],
    preview: (form, seen) => (awaitedSignals(seen).includes(form.get("name"))
      ? "The workflow waits for this name, and goes on with this data. If its code expects a signal there, you get no reply."
      : "The question is kept until the workflow takes it."),
    act: async (form) => {
      const { message } = await change(signalIn(form, run));
      tellReply("Question", "GET /v1/workflows/{kind}/{key}/replies/{message}", [run.kind, run.key, message]);
    },
  });
}

function askToCancelWorkflow(run, change) {
  const effect = (form, { status, cancel_requested: wasCancelled }) => {
    if (form.has("force")) return "The workflow ends at once. Nothing that it has done is undone.";
    return sentences(
      status === "blocked" && "It stays blocked until you resume it.",
      wasCancelled ? "It was cancelled before, so this has an effect only if it has gone on since."
        : "The workflow finishes a running step, and then runs its compensations.");
  };
  ask({
    ...aboutWorkflow(run, (seen) => [seen.status === "blocked", seen.cancel_requested]),
    title: "Cancel this workflow?", confirm: "Cancel workflow", isDanger: true, preview: effect,
    content: h("label", { class: "check" }, h("input", { type: "checkbox", name: "force" }), h("span", {}, "Skip the compensations")),
    act: (form) => change({ body: { force: form.has("force") } }),
  });
}

function askToDeleteWorkflow(run, change) {
  ask({
    ...aboutWorkflow(run, (seen) => seen.status), title: "Delete this workflow?", confirm: "Delete", isDanger: true, next: link(["workflows"]),
    content: (seen) => h("p", {}, "It started at ", time(seen.created_at, true),
      ". Its journal and its result are lost, and its key can start a new run. This cannot be undone."),
    act: () => change(),
  });
}
