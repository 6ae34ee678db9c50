// For operators: the hosted actors, the consumers, and the entities that have failed.

/* global addPage, badge, call, card, duration, empty, h, LIST_MAX, PAGE, pager, table, time, words */

addPage({
  path: "supervision", group: "Operations", name: "Supervision", isLive: true,
  icon: "M13.4 8a5.4 5.4 0 1 1-1.7-3.9M12.2 1.6v2.9H9.3",
  load: (_, query) => Promise.all([
    call("GET /admin/v1/actors", { query: { limit: LIST_MAX, failed: true } }),
    call("GET /admin/v1/actors", { query: { limit: PAGE, ...(query.after && { starting_after: query.after }) } })]),
  show: ([failed, all], _, query) => [
    card("Failed in the last hour", failed.data.length === 0 ? empty("No entity, hosted actor or consumer has failed.")
      : showSupervised("Entities, hosted actors and consumers that have failed", failed.data, [
        ["Last error", (actor) => actor.last_error, "wide"],
        ["Failed", (actor) => time(actor.failed_at, true), "number labelled"],
      ]), failed.has_more && h("p", { class: "quiet" }, `These are the first ${LIST_MAX}.`)),
    all.data.length > 0 && card("Hosted actors, consumers and failed entities",
      showSupervised("Hosted actors, consumers and failed entities", all.data,
        [["Fence", (actor) => actor.fence ?? "–", "number labelled"]]),
      pager("supervision", query, all.has_more && all.data.at(-1).key, ["First page", "Next page"])),
  ],
});

function showSupervised(caption, actors, columns) {
  const tones = { running: "good", restarting: "bad" };
  const kinds = { entity: "Entity", hosted: "Hosted actor", consumer: "Consumer" };
  // It is the age of an actor's oldest request, or a consumer's lag.
  const behind = (ms) => (typeof ms === "number" ? duration(ms / 1000) : "–");
  return table(caption, actors, (actor) => `${actor.kind} ${actor.key}`, [
    ["Actor", (actor) => [actor.key, h("small", {}, kinds[actor.kind])]],
    ["State", (actor) => badge(words(actor.state), tones[actor.state]), "short"],
    ["Node", (actor) => actor.node, "short labelled"],
    ["Restarts", (actor) => actor.restarts.toLocaleString(), "number labelled"],
    ["Behind", (actor) => behind(actor.oldest_request_ms ?? actor.lag_ms), "number labelled"],
    ...columns,
  ]);
}
