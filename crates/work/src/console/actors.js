// Actors: their list, and one actor with its state, its timers and its buttons.

/* global act, addPage, ask, button, callExactly, card, change, count, facts, field, h, json, link, notify, parseJson */
/* global preview, readRuns, runBadge, runErrorLine, showRunError, showRuns, table, time */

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
  const { status, last_error: error, timers } = actor;
  return [
    error !== undefined && card(status === "blocked" ? "Why it is blocked" : "Last error", showRunError(error)),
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

function actorActions({ kind, key, status, waiting }) {
  const id = [kind, key];
  const skip = () => ask({
    title: "Skip the first message?", confirm: "Skip", isDanger: true,
    content: h("p", {}, "It has no effect, and the actor goes on with the next one. This cannot be undone."),
    act: () => change("POST /v1/actors/{kind}/{key}/resume", { id, body: { skip: true } }),
  });
  const remove = () => ask({
    title: `Delete ${key}?`, confirm: "Delete", isDanger: true,
    content: h("p", {}, `Its state, its timers and ${count(waiting, "waiting message")} are lost. This cannot be undone.`),
    act: async () => {
      await change("DELETE /v1/actors/{kind}/{key}", { id });
      location.hash = link(["actors"]);
    },
  });
  return [
    status === "blocked" && [
      button("Resume", () => act("POST /v1/actors/{kind}/{key}/resume", id, "The actor is queued again."), { style: "main" }),
      button("Skip message", skip),
    ],
    button("Send message", () => askForMessage(id)),
    button("Delete", remove),
  ];
}

function askForMessage([kind, key]) {
  ask({
    title: `Send a message to ${key}`, confirm: "Send",
    content: [field("Method", "method", { required: true }), field("Arguments", "args", { placeholder: "[]" }, "As a JSON list.")],
    act: async (form) => {
      const body = { args: parseJson("The arguments", form.get("args"), []) };
      await change("POST /v1/actors/{kind}/{key}/calls/{method}", { id: [kind, key, form.get("method")], body });
      notify("The message is sent.");
    },
  });
}
