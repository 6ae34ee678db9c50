// Webhooks: the endpoints, and the log of each with what it received and did not accept.

/* global addConcern, addPage, ask, attempt, badge, button, call, card, change, count, empty, field, h, link, notify */
/* global moreCases, oldest, openLink, pager, partNotice, readList, refresh, retry, soon, table, time, words */

const DELIVERY = "webhook_delivery";
const DELIVERIES_SHOWN = 50;
/** Maximum number of failing deliveries of each kind that a refresh reads. */
const FAILING_MAX = 1000;

addPage({
  path: "webhooks", group: "Shop", name: "Webhooks", icon: "M9 1.8 3.6 9H8l-1 5.2L12.4 7H8l1-5.2Z",
  load: async ([id], { after }) => {
    // Without administration, the page shows no attempts.
    const [endpoints, { value: work = { data: [] } }] = await Promise.all([call("GET /v1/webhook_endpoints"), attempt(unfinished())]);
    const endpoint = endpoints.data.find((one) => one.id === id);
    if (id === undefined) return { endpoints: endpoints.data, work };
    if (endpoint === undefined) throw new Error("There is no such endpoint.");
    const log = await call("GET /v1/webhook_endpoints/{id}/deliveries", { id, query: { limit: DELIVERIES_SHOWN, updated_before: after } });
    return { endpoint, work, log };
  },
  head: ({ endpoint }) => (endpoint === undefined
    ? { actions: button("Add endpoint", askForEndpoint, { style: "main" }) }
    : { above: h("a", { href: link(["webhooks"]) }, "Webhooks"), title: endpoint.url, beside: endpointBadge(endpoint), actions: endpointActions(endpoint),
      below: [endpoint.disabled_reason && `${whyDisabled(endpoint)} · `, endpoint.description && `${endpoint.description} · `, "Events: ", eventsOf(endpoint), " · ", h("span", { class: "code" }, endpoint.id)] }),
  show: (data, _, query) => [data.work.has_more && partNotice("jobs and dead letters"), data.endpoint === undefined ? showEndpoints(data) : showLog(data, query)],
});

/** Deliveries that are being retried or were given up. Their entity is `<endpoint>:<type>:<id>`. */
async function unfinished() {
  const [tasks, letters] = await Promise.all([
    readList("GET /admin/v1/jobs", {}, { keep: (task) => task.attempts > 0 && isDelivery(task), most: FAILING_MAX }),
    readList("GET /admin/v1/dead-letters", {}, { keep: isDelivery, most: FAILING_MAX }),
  ]);
  return { data: [...letters.data, ...tasks.data], has_more: letters.has_more || tasks.has_more };
}

const isDelivery = (work) => work.entity.entity_type === DELIVERY;
const endpointOf = (work) => work.entity.id.split(":")[0];
const errorOf = (work) => work.error ?? work.last_error;
const eventsOf = (endpoint) => endpoint.enabled_events.map((type) => (type === "*" ? "all" : type)).join(", ");
const whyDisabled = (endpoint) => `Disabled, because ${endpoint.disabled_reason}`;

function endpointBadge({ status, suspended, disabled_reason }) {
  if (suspended) return badge("Suspended", "warn");
  if (disabled_reason) return badge(words(status), "bad");
  return badge(words(status), status === "enabled" ? "good" : "");
}

function showEndpoints({ endpoints, work }) {
  if (endpoints.length === 0) return empty("No endpoints yet.", "An endpoint is an address that receives a signed request for every event.");
  const failing = (endpoint) => work.data.filter((one) => endpointOf(one) === endpoint.id);
  return table("Webhook endpoints", endpoints, (endpoint) => endpoint.id, [
    ["Endpoint", (endpoint) => h("a", { href: link(["webhooks", endpoint.id]) }, endpoint.url, h("small", {}, endpoint.description))],
    ["Events", eventsOf, "wide"],
    ["Deliveries", (endpoint) => (failing(endpoint).length === 0 ? h("span", { class: "quiet" }, "None failing") : badge(`${failing(endpoint).length} failing`, "bad"))],
    ["Status", endpointBadge, "end"],
  ], "linked");
}

// ---- one endpoint

function showLog({ endpoint, log, work }, query) {
  if (log.data.length === 0 && !query.after) return empty("Nothing was sent yet.", "Send a test event to see whether the endpoint accepts it.");
  const rows = log.data.map((delivery) => ({ ...delivery, work: work.data.find((one) => one.entity.id === delivery.id) }));
  return card("Deliveries", table("Deliveries, the latest first", rows, (row) => row.id, [
    ["Events of", (row) => (row.subject === undefined ? "Test event" : subjectLink(row.subject))],
    ["Result", (row) => (endpoint.suspended && row.status === "sending" ? badge("Waiting", "warn") : resultOf(row)), "wide"],
    ["Time", (row) => time(row.updated_at, true), "number end"],
    ["Action", (row) => sendAgain(row), "end"],
  ]), pager(["webhooks", endpoint.id], query, log.has_more && olderThan(log.data), ["Latest deliveries", "Older deliveries"]));
}

/** The next page repeats the last millisecond of this one, which can have more deliveries. */
function olderThan(deliveries) {
  const last = deliveries.at(-1).updated_at;
  return last === deliveries[0].updated_at ? last : new Date(Date.parse(last) + 1).toISOString();
}

const subjectLink = (id) => (id.startsWith("ord_") ? h("a", { href: link(["orders", id]), class: "id" }, id) : h("span", { class: "id" }, id));

function resultOf({ status, events, error, work }) {
  const why = error ?? (work && errorOf(work));
  const next = work?.next_attempt_at && [" Next try ", time(work.next_attempt_at, true)];
  if (status === "failed") return [badge("Failed", "bad"), h("small", {}, why)];
  if (status === "sending") return [badge(work ? `Failed ${count(work.attempts, "time")}` : "Sending", work ? "warn" : ""), h("small", {}, why, next)];
  return [badge("Delivered", "good"), h("small", {}, events.join(", "))];
}

/** What was given up is a dead letter. Anything else that is not being sent is sent from the first event on. */
function sendAgain({ id, subject, status, work }) {
  if (status === "sending" || subject === undefined) return null;
  const [endpoint] = id.split(":");
  const act = status === "failed" && work ? () => retry(work.id, "The event is being sent again.") : () => send(endpoint, subject);
  return button("Send again", act, { label: `Send the events of ${subject} again`, style: "plain" });
}

async function send(id, subject) {
  await change("POST /v1/webhook_endpoints/{id}/send", { id, body: { subject } })
    .then(() => notify(subject ? "The events are being sent again." : "The test event is on its way."), (error) => notify(error.message));
  await refresh();
  // The endpoint has usually answered by then.
  soon(1000);
}

function resumeButton({ id, url }) {
  return button("Resume", () => ask({
    title: "Resume this endpoint?", confirm: "Resume",
    content: h("p", {}, `${url} gets the events that have waited since the restore, and all later ones. Do not resume it if this cluster is only a copy.`),
    act: () => change("DELETE /admin/v1/webhook_endpoints/{id}/suspension", { id }),
  }), { style: "main", label: `Resume ${url}` });
}

function endpointActions({ id, url, status, suspended }) {
  const isOn = status === "enabled";
  const toggle = () => ask({
    title: isOn ? "Disable this endpoint?" : "Enable this endpoint?", confirm: isOn ? "Disable" : "Enable",
    content: h("p", {}, isOn ? `${url} gets no more events. Events from that time are not sent later.` : `${url} gets the events from now on.`),
    act: () => change("POST /v1/webhook_endpoints/{id}", { id, body: { disabled: isOn } }),
  });
  const remove = () => ask({
    title: "Delete this endpoint?", confirm: "Delete", isDanger: true,
    content: h("p", {}, `${url} gets no more events, and its secret is lost. This cannot be undone.`),
    act: async () => {
      await change("DELETE /v1/webhook_endpoints/{id}", { id });
      location.hash = link(["webhooks"]);
    },
  });
  const main = suspended ? resumeButton({ id, url }) : isOn && button("Send test event", () => send(id), { style: "main" });
  return [main, button(isOn ? "Disable" : "Enable", toggle), button("Delete", remove)];
}

function askForEndpoint() {
  ask({
    title: "Add endpoint", confirm: "Add",
    content: [
      field("URL", "url", { type: "url", required: true, maxlength: 2048, placeholder: "https://shop.example/hooks" }),
      field("Events", "events", { value: "*", required: true }, "* for all, or a list such as order.confirmed, payment.*"),
      field("Description (optional)", "description", { maxlength: 256 }),
    ],
    act: async (form) => {
      const body = { url: form.get("url"), enabled_events: form.get("events").split(/[\s,]+/).filter(Boolean) };
      if (form.get("description")) body.description = form.get("description");
      const endpoint = await change("POST /v1/webhook_endpoints", { body });
      // After this dialog has closed.
      setTimeout(() => showSecret(endpoint));
    },
  });
}

function showSecret({ id, secret }) {
  ask({
    title: "Copy the secret now", confirm: "Done",
    content: [h("p", {}, "Your receiver needs it to check signatures. It is not shown again."), h("code", { class: "secret", tabindex: 0 }, secret)],
    act: async () => (location.hash = link(["webhooks", id])),
  });
}

// ---- endpoints that do not accept events

addConcern({
  name: "Webhooks", none: "Every webhook event was accepted.", claims: isDelivery,
  load: async () => {
    const [endpoints, work] = await Promise.all([call("GET /v1/webhook_endpoints"), unfinished()]);
    return endpoints.data.flatMap((endpoint) => {
      if (endpoint.suspended) return [{ key: endpoint.id, what: endpoint.url, why: "A restore has suspended it, and its events wait.", since: null, actions: resumeButton(endpoint) }];
      if (endpoint.disabled_reason) {
        return [{ key: endpoint.id, what: endpoint.url, why: `${whyDisabled(endpoint)}.`, since: endpoint.updated_at, actions: openLink("webhooks", endpoint.id) }];
      }
      const failing = work.data.filter((one) => endpointOf(one) === endpoint.id);
      return failing.length === 0 ? [] : [{
        key: endpoint.id, what: [endpoint.url, h("small", {}, count(failing.length, "failing delivery", "failing deliveries"))], why: errorOf(failing[0]),
        since: oldest(failing.map((one) => one.queued_at ?? one.given_up_at)), actions: openLink("webhooks", endpoint.id) }];
    }).concat(moreCases(work, "jobs and dead letters", link(["webhooks"])));
  },
});
