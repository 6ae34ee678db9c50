// Workflows: their list, and one run with its timeline and its buttons.

/* global act, addPage, ask, button, callExactly, card, change, count, facts, field, h, hasEnded, json, link, notify */
/* global oldest, parseJson, preview, readJournal, readRuns, runBadge, runErrorLine, runLink, showJournal, showRunError */
/* global readOutput, showOutput, showRuns, showStored, span, time */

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
  const id = [run.kind, run.key];
  if (hasEnded(run)) return button("Delete", () => askToDeleteWorkflow(id));
  return [
    run.status === "blocked" && button("Resume", () => act("POST /v1/workflows/{kind}/{key}/resume", id, "The workflow is queued again."), { style: "main" }),
    button("Send signal", () => askForSignal(run)),
    button("Ask", () => askQuestion(run)),
    button("Cancel workflow", () => askToCancelWorkflow(run)),
  ];
}

function askForSignal({ kind, key, waiting_for }) {
  ask({
    title: `Send a signal to ${key}`, confirm: "Send",
    content: [
      field("Name", "name", { required: true, value: waiting_for.find((one) => one.type === "signal")?.name }),
      field("Data", "data", { placeholder: "null" }, "As JSON. The signal is kept until the workflow takes it."),
    ],
    act: async (form) => {
      const body = parseJson("The data", form.get("data"), null);
      await change("POST /v1/workflows/{kind}/{key}/signals/{name}", { id: [kind, key, form.get("name")], body });
      notify("The signal is sent.");
    },
  });
}

function askQuestion({ kind, key, waiting_for }) {
  ask({
    title: `Ask ${key}`, confirm: "Send question",
    content: [
      field("Name", "name", { required: true, value: waiting_for.find((one) => one.type === "signal")?.name }),
      field("Data", "data", { placeholder: "null" }, "As JSON. The reply appears in the timeline."),
    ],
    act: async (form) => {
      const body = parseJson("The data", form.get("data"), null);
      const { message } = await change("POST /v1/workflows/{kind}/{key}/calls/{name}", { id: [kind, key, form.get("name")], body });
      notify(`Question ${message} is sent.`);
    },
  });
}

function askToCancelWorkflow({ kind, key, status }) {
  const effect = (form) => {
    if (form.has("force")) return "The workflow ends at once. Nothing that it has done is undone.";
    const clean = "The workflow finishes a running step, and then runs its compensations.";
    return status === "blocked" ? `It stays blocked until you resume it. ${clean}` : clean;
  };
  ask({
    title: `Cancel ${key}?`, confirm: "Cancel workflow", isDanger: true, preview: effect,
    content: h("label", { class: "check" }, h("input", { type: "checkbox", name: "force" }), h("span", {}, "Skip the compensations")),
    act: (form) => change("POST /v1/workflows/{kind}/{key}/cancel", { id: [kind, key], body: { force: form.has("force") } }),
  });
}

function askToDeleteWorkflow(id) {
  ask({
    title: `Delete ${id[1]}?`, confirm: "Delete", isDanger: true,
    content: h("p", {}, "Its journal and its result are lost, and its key can start a new run. This cannot be undone."),
    act: async () => {
      await change("DELETE /v1/workflows/{kind}/{key}", { id });
      location.hash = link(["workflows"]);
    },
  });
}
