// For operators: the hosted actors, and the entities that have failed.

/* global addPage, badge, call, card, empty, h, LIST_MAX, PAGE, pager, table, time, words */

addPage({
  path: "supervision", group: "Operations", name: "Supervision",
  icon: "M13.4 8a5.4 5.4 0 1 1-1.7-3.9M12.2 1.6v2.9H9.3",
  load: (_, query) => Promise.all([
    call("GET /admin/v1/actors", { query: { limit: LIST_MAX, failed: true } }),
    call("GET /admin/v1/actors", { query: { limit: PAGE, ...(query.after && { starting_after: query.after }) } })]),
  show: ([failed, all], _, query) => [
    card("Failed in the last hour", failed.data.length === 0 ? empty("No entity or hosted actor has failed.")
      : showSupervised("Entities and hosted actors that have failed", failed.data, [
        ["Last error", (actor) => actor.last_error, "wide"],
        ["Failed", (actor) => time(actor.failed_at, true), "number labelled"],
      ]), failed.has_more && h("p", { class: "quiet" }, `These are the first ${LIST_MAX}.`)),
    all.data.length > 0 && card("Hosted actors and failed entities",
      showSupervised("Hosted actors and failed entities", all.data, [["Fence", (actor) => actor.fence ?? "–", "number labelled"]]),
      pager("supervision", query, all.has_more && all.data.at(-1).key, ["First page", "Next page"])),
  ],
});

function showSupervised(caption, actors, columns) {
  const tones = { running: "good", restarting: "bad" };
  return table(caption, actors, (actor) => `${actor.kind} ${actor.key}`, [
    ["Actor", (actor) => [actor.key, h("small", {}, actor.kind === "entity" ? "Entity" : "Hosted actor")]],
    ["State", (actor) => badge(words(actor.state), tones[actor.state]), "short"],
    ["Node", (actor) => actor.node, "short labelled"],
    ["Restarts", (actor) => actor.restarts.toLocaleString(), "number labelled"],
    ...columns,
  ]);
}
