// For operators: the inspector. It shows the entities of every type, and sends them commands.

/* global addPage, ask, attempt, badge, call, card, changeButton, empty, facts, field, h, link, notify, PAGE, pager */
/* global problem, table, time, words */

addPage({
  path: "entities", group: "Operations", name: "Entities",
  icon: "M8 1.8 13.5 5v6L8 14.2 2.5 11V5ZM2.5 5 8 8.2 13.5 5M8 8.2v6",
  load: async ([type, id], query) => {
    const types = (await call("GET /admin/v1/entities")).data;
    const page = { limit: PAGE, starting_after: query.after };
    if (!type) return { types };
    if (!id) return { types, entities: await call("GET /admin/v1/entities/{type}", { id: type, query: page }) };
    // Each part fails by itself: an entity whose state cannot be read still has a history.
    const read = (route, request) => attempt(call(route, { id: [type, id], isExact: true, ...request }));
    const [entity, events, pending] = await Promise.all([
      read("GET /admin/v1/entities/{type}/{id}"),
      read("GET /admin/v1/entities/{type}/{id}/events", { query: page }),
      read("GET /admin/v1/entities/{type}/{id}/pending")]);
    return { types, entity, events, pending };
  },
  head: ({ types, entity, pending }, [type, id]) => {
    if (!type) return {};
    if (!id) return { title: type, above: h("a", { href: link(["entities"]) }, "Entities") };
    const isHalted = pending.value?.frozen || pending.value?.stopped;
    const takesCommands = !isHalted && types.some((one) => one.name === type && one.takes_commands);
    return {
      title: id, above: h("a", { href: link(["entities", type]) }, type),
      beside: [pending.value?.frozen && badge("Frozen", "bad"), pending.value?.stopped && badge("Stopped", "warn")],
      actions: takesCommands && commandButton(type, id, entity.value),
    };
  },
  show: (data, [type, id], query) => {
    if (!type) return showEntityTypes(data.types);
    if (!id) return showEntityIds(type, data.entities, query);
    return [
      data.pending.error ? card("Waiting", problem(data.pending.error)) : showEntityWork(data.pending.value),
      card("State", showEntityPart(data.entity, ({ version, shard, state }) =>
        h("div", { class: "stack tight" }, facts([["Version", JSON.stringify(version)], ["Shard", shard]]),
          h("pre", { class: "text", tabindex: 0 }, JSON.stringify(state, null, 2))))),
      card("History", showEntityPart(data.events, (events) => showEntityEvents([type, id], events, data.entity.value?.version, query))),
    ];
  },
});

const entityLink = ({ entity_type: type, id }) => h("a", { href: link(["entities", type, id]) }, `${type}/${id}`);
const inlineJson = (value) => (value === null ? "–" : h("span", { class: "code" }, JSON.stringify(value)));

function showEntityPart({ value, error }, show) {
  if (error?.code === "not-found") return empty("This entity has no events.");
  return error ? problem(error) : show(value);
}

function showEntityTypes(types) {
  const list = (title, takesCommands) => card(title, table(title, types.filter((type) => type.takes_commands === takesCommands),
    (type) => type.name, [["Type", (type) => h("a", { href: link(["entities", type.name]) }, type.name)]]));
  return [list("Types", true), list("Internal types", false)];
}

function showEntityIds(type, { data, has_more }, query) {
  const onsubmit = (event) => {
    event.preventDefault();
    location.hash = link(["entities", type, new FormData(event.currentTarget).get("id").trim()]);
  };
  return [
    h("form", { class: "filters", role: "search", "data-key": "open", onsubmit },
      field("Id", "id", { type: "search", required: true }), h("button", {}, "Open")),
    card("Entities", data.length === 0 ? empty("There are no entities here.") : table(`Entities of the type ${type}`, data, (entity) => entity.id, [
      ["Id", (entity) => h("a", { href: link(["entities", type, entity.id]) }, entity.id), "wide"],
      ["Version", (entity) => entity.version, "number labelled"],
    ]), pager(["entities", type], query, has_more && data.at(-1).id, ["First page", "Next page"])),
  ];
}

function showEntityWork({ timers, tells, jobs, rejected_tells: rejected, has_more }) {
  const list = (title, items, columns) => items.length > 0 && card(title, table(title, items, () => "row", columns));
  return [
    has_more && h("p", { class: "notice warn", "data-key": "more" }, "This entity has more timers, tells or jobs than are shown."),
    list("Rejected tells", rejected, [
      ["Command", (tell) => tell.command ?? "–"], ["Reason", (tell) => tell.reason, "wide"], ["Time", (tell) => time(tell.at, true), "number"]]),
    list("Timers", timers, [
      ["Name", (timer) => timer.name], ["Command", (timer) => inlineJson(timer.command), "wide"], ["Due", (timer) => time(timer.due_at, true), "number"]]),
    list("Waiting tells", tells, [
      ["From", (tell) => entityLink(tell.from)], ["To", (tell) => entityLink(tell.to), "labelled"], ["Command", (tell) => inlineJson(tell.command), "wide"]]),
    list("Jobs", jobs, [
      ["Handler", (job) => [job.handler, h("small", {}, job.id)]], ["State", (job) => badge(words(job.state)), "short"],
      ["Last error", (job) => job.last_error ?? "–", "wide"], ["Attempts", (job) => `${job.attempts} of ${job.attempts_max}`, "number labelled"]]),
    timers.length + tells.length + jobs.length === 0 && h("p", { class: "quiet", "data-key": "idle" }, "No timer, tell or job waits."),
  ];
}

function showEntityEvents(key, { data, has_more }, version, query) {
  const path = ["entities", ...key];
  const links = pager(path, query, has_more && JSON.stringify(data.at(-1).sequence), ["First page", "Next page"]);
  if (has_more && version > PAGE) links.append(h("a", { href: link(path, { after: version - PAGE }) }, "Last page"));
  return [
    table("Events", data, (event) => JSON.stringify(event.sequence), [
      ["Number", (event) => JSON.stringify(event.sequence), "short"],
      ["Event", (event) => (event.error ? h("span", { class: "bad" }, event.error) : inlineJson(event.event)), "wide"],
      ["Time", (event) => time(event.at, true), "number"],
    ]),
    links,
  ];
}

/** The command holds only for the state that the user has seen, unless the user waives that for a busy entity. */
function commandButton(type, id, shown) {
  let isUnconditional = false;
  const read = () => call("GET /admin/v1/entities/{type}/{id}", { id: [type, id], isExact: true });
  return changeButton("Send a command", { route: "POST /admin/v1/entities/{type}/{id}/commands", id: [type, id] }, (change) => ask({
    title: `Send a command to ${type}/${id}?`, confirm: "Send", isDanger: true, isWide: true,
    ...(shown && { seen: shown, read, versionOf: (seen) => (isUnconditional ? null : seen.version) }),
    content: [
      field("Command as JSON", "command", { required: true, class: "code", spellcheck: "false" }, "It has the form that its Rust type has in serde."),
      h("p", {}, "The entity decides the command like any other. The checks of the app’s own routes do not run."),
      shown && h("label", { class: "check" }, h("input", { type: "checkbox", name: "unconditional" }), h("span", {}, "Also send it if the entity has changed")),
    ],
    preview: (_, seen) => seen && h("details", {}, h("summary", {}, `The state at version ${seen.version}`),
      h("pre", { class: "text", tabindex: 0 }, JSON.stringify(seen.state, null, 2))),
    act: async (form) => {
      isUnconditional = form.has("unconditional");
      // The text is sent unchanged, because JavaScript would round a large number.
      const { reply } = await change({ body: new Blob([form.get("command")], { type: "application/json" }), isExact: true });
      notify(reply === null ? "The command was accepted." : `The command was accepted. The reply is ${JSON.stringify(reply).slice(0, 200)}`);
    },
  }));
}
