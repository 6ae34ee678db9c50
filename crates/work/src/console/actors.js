// Actors: their list, and one actor with its state, its timers and its buttons.

/* global addPage, ask, askAboutBusy, callExactly, card, changeButton, count, facts, field, h, json, link, parseJson */
/* global preview, quickButton, readRuns, runBadge, runErrorLine, showRunError, showRuns, table, tellReply, time */

const readActor = (id) => callExactly("GET /v1/actors/{kind}/{key}", { id });

addPage({
  path: "actors", group: "Work", name: "Actors", every_ms: 2000,
  icon: "M8 2 13.2 5v6L8 14l-5.2-3V5ZM2.8 5 8 8l5.2-3M8 8v6",
  load: async ([kind, key], query) => {
    if (key !== undefined) return { actor: await readActor([kind, key]) };
    const list = (page) => callExactly(query.kind ? "GET /v1/actors/{kind}" : "GET /v1/actors", { id: query.kind, query: page });
    return readRuns("actor", query, list, readActor);
  },
  head: ({ actor }) => actor !== undefined && {
    above: h("a", { href: link(["actors"], { kind: actor.kind }) }, `Actors of ${actor.kind}`), title: actor.key,
    beside: runBadge(actor), actions: actorActions(actor),
  },
  show: (data, _, query) => (data.actor !== undefined ? showActor(data.actor) : showRuns("actor", data, query, [
    ["Details", actorDetails, "wide"],
    ["Last change", (actor) => time(actor.updated_at, true), "number end"],
  ])),
});

function actorDetails({ attempts, status, last_error: error, waiting, timers }) {
  if (error !== undefined && (attempts > 0 || status === "blocked")) return preview(runErrorLine(error), "bad");
  const parts = [waiting > 0 && count(waiting, "waiting message"), timers.length > 0 && count(timers.length, "timer")];
  return h("span", { class: "line quiet" }, parts.filter(Boolean).join(" · "));
}

function showActor(actor) {
  const { status, last_error: error, timers, rejected = [] } = actor;
  return [
    error !== undefined && card(status === "blocked" ? "Why it is blocked" : "Last error", showRunError(error)),
    rejected.length > 0 && card("Rejected messages", table("Rejected messages, newest first", rejected, (one) => one.message, [
      ["Message", (one) => `Message ${one.message}`, "short"],
      ["Reason", (one) => runErrorLine(one.error), "wide"],
      ["Time", (one) => time(one.at, true), "number end"],
    ])),
    card("State", json(actor.state)),
    timers.length > 0 && card("Timers", table("Timers", timers, (timer) => timer.name, [
      ["Timer", (timer) => timer.name],
      ["Method", (timer) => h("span", { class: "code" }, timer.method)],
      ["Due", (timer) => time(timer.at, true), "number end"],
    ])),
    card("Details", facts([
      ["Waiting messages", actor.waiting.toLocaleString()],
      ["Code version", actor.code_version],
      actor.worker && ["Worker", actor.worker],
      actor.attempts > 0 && ["Failed attempts in a row", actor.attempts],
      actor.next_attempt_at && ["Next attempt", time(actor.next_attempt_at, true)],
      ["Created", time(actor.created_at, true)],
      ["Last change", time(actor.updated_at, true)],
      actor.expires_at && ["Expires", time(actor.expires_at, true)],
    ])),
  ];
}

const canSkip = ({ status, waiting }) => status === "blocked" && waiting > 0;

function actorActions(actor) {
  const target = (route) => ({ route, id: [actor.kind, actor.key] });
  const resume = target("POST /v1/actors/{kind}/{key}/resume");
  return [
    actor.status === "blocked" && quickButton("Resume", resume, "The actor is queued again.", { style: "main" }),
    canSkip(actor) && changeButton("Skip message", resume, (change) => askToSkip(actor, change)),
    changeButton("Send message", target("POST /v1/actors/{kind}/{key}/calls/{method}"), (change) => askForMessage(actor, change)),
    changeButton("Delete", target("DELETE /v1/actors/{kind}/{key}"), (change) => askToDeleteActor(actor, change)),
  ];
}

/** The options of `ask` that each dialog of an actor has. */
const aboutActor = (actor) => ({ subject: `Actor ${actor.kind} ${actor.key}`, seen: actor, read: () => readActor([actor.kind, actor.key]) });

function askToSkip(actor, change) {
  ask({
    ...aboutActor(actor), title: (seen) => `Skip message ${seen.last_handled + 1}?`, confirm: "Skip", isDanger: true,
    factsOf: (seen) => [seen.created_at, seen.last_handled, canSkip(seen)], isPossible: canSkip,
    content: (seen) => [
      h("p", { class: "bad" }, runErrorLine(seen.last_error ?? "")),
      h("p", {}, "The first message in the inbox has no effect, and its caller gets an error. The actor goes on with the next one. This cannot be undone."),
    ],
    act: () => change({ body: { skip: true } }),
  });
}

function askToDeleteActor(actor, change) {
  askAboutBusy({
    ...aboutActor(actor), title: "Delete this actor?", confirm: "Delete", isDanger: true, factsOf: (seen) => seen.version, next: link(["actors"]),
    content: (seen) => h("p", {}, `Its state, its timers and its inbox are lost. The inbox has ${count(seen.waiting, "message")} at present. This cannot be undone.`),
    act: () => change(),
  });
}

/** A message creates its actor, so the dialog checks that nobody has deleted this one. */
function askForMessage(actor, change) {
  const { kind, key } = actor;
  ask({
    ...aboutActor(actor), versionOf: null, factsOf: (seen) => seen.created_at, title: "Send a message", confirm: "Send",
    content: [field("Method", "method", { required: true }), field("Arguments", "args", { placeholder: "[]" }, "As a JSON list.")],
    act: async (form) => {
      const body = { args: parseJson("The arguments", form.get("args"), []) };
      const { message } = await change({ id: [kind, key, form.get("method")], body });
      tellReply("Message", "GET /v1/actors/{kind}/{key}/replies/{message}", [kind, key, message]);
    },
  });
}
