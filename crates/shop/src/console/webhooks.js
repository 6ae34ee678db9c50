// Webhooks: the endpoints, and the log of each with what it received and did not accept.

/* global addConcern, addPage, ask, attempt, badge, call, card, changeButton, count, empty, field, h, link, moreCases, notify */
/* global oldest, openLink, orderName, pager, partNotice, quickButton, readList, refresh, soon, table, time, words */

const DELIVERY = "webhook_delivery";
const DELIVERIES_SHOWN = 50;
/** Maximum number of failing deliveries of each kind that a refresh reads. */
const FAILING_MAX = 1000;

addPage({
  path: "webhooks", group: "Shop", name: "Webhooks", icon: "M9 1.8 3.6 9H8l-1 5.2L12.4 7H8l1-5.2Z",
  load: async ([id], { after }) => {
    // Without administration, the page shows no attempts.
    const [endpoints, { value: work = { data: [], isUnknown: true } }] = await Promise.all([call("GET /v1/webhook_endpoints"), attempt(unfinished())]);
    const endpoint = endpoints.data.find((one) => one.id === id);
    if (id === undefined) return { endpoints: endpoints.data, work };
    if (endpoint === undefined) throw new Error("There is no such endpoint.");
    const log = await call("GET /v1/webhook_endpoints/{id}/deliveries", { id, query: { limit: DELIVERIES_SHOWN, updated_before: after } });
    return { endpoint, work, log };
  },
  head: ({ endpoint }) => (endpoint === undefined
    ? { actions: changeButton("Add endpoint", { route: "POST /v1/webhook_endpoints" }, askForEndpoint, { style: "main" }) }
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
    ["Deliveries", (endpoint) => (failing(endpoint).length === 0 ? h("span", { class: "quiet" }, work.isUnknown ? "Unknown" : "None failing") : badge(`${failing(endpoint).length} failing`, "bad"))],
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
    ["Action", (row) => sendAgain(endpoint, row), "end"],
  ]), pager(["webhooks", endpoint.id], query, log.has_more && olderThan(log.data), ["Latest deliveries", "Older deliveries"]));
}

/** The next page repeats the last millisecond of this one, which can have more deliveries. */
function olderThan(deliveries) {
  const last = deliveries.at(-1).updated_at;
  return last === deliveries[0].updated_at ? last : new Date(Date.parse(last) + 1).toISOString();
}

const subjectLink = (id) => (id.startsWith("ord_") ? orderName({ id }) : h("span", { class: "code" }, id));

function resultOf({ status, events, error, work }) {
  const why = error ?? (work && errorOf(work));
  const next = work?.next_attempt_at && [" Next try ", time(work.next_attempt_at, true)];
  if (status === "failed") return [badge("Failed", "bad"), h("small", {}, why)];
  if (status === "sending") return [badge(work ? `Failed ${count(work.attempts, "time")}` : "Sending", work ? "warn" : ""), h("small", {}, why, next)];
  return [badge("Delivered", "good"), h("small", {}, events.join(", "))];
}

/** What was given up is a dead letter. Anything else that is not being sent is sent from the first event on. */
function sendAgain(endpoint, { subject, status, work }) {
  if (status === "sending" || subject === undefined || endpoint.status !== "enabled") return null;
  const options = { label: `Send the events of ${subject} again`, style: "plain" };
  if (status !== "failed" || !work?.given_up_at) return sendButton("Send again", endpoint, subject, options);
  return quickButton("Send again", { route: "POST /admin/v1/dead-letters/{id}/retry", id: work.id }, "The event is being sent again.", options);
}

/** Sends the events of `subject` again, or a test event if it is undefined. */
function sendButton(name, { id }, subject, options) {
  return changeButton(name, { route: "POST /v1/webhook_endpoints/{id}/send", id }, async (change) => {
    await change({ body: { subject } })
      .then(() => notify(subject ? "The events are being sent again." : "The test event is on its way."), (error) => notify(error.message));
    await refresh();
    // The endpoint has usually answered by then.
    soon(1000);
  }, options);
}

/** The options that all dialogs of an endpoint share. */
const aboutEndpoint = (endpoint) => ({ subject: endpoint.url, seen: endpoint, read: () => call("GET /v1/webhook_endpoints/{id}", { id: endpoint.id }) });

function resumeButton(endpoint) {
  return changeButton("Resume", { route: "DELETE /admin/v1/webhook_endpoints/{id}/suspension", id: endpoint.id }, (change) => ask({
    ...aboutEndpoint(endpoint), title: "Resume this endpoint?", confirm: "Resume",
    // A suspension is no part of the version.
    versionOf: null, factsOf: ({ url, suspended }) => [url, suspended], isPossible: ({ suspended }) => suspended,
    content: ({ url }) => h("p", {}, `${url} gets the events that have waited since the restore, and all later ones. Do not resume it if this cluster is only a copy.`),
    act: () => change({}),
  }), { style: "main", label: `Resume ${endpoint.url}` });
}

function toggleButton(endpoint) {
  const isOn = endpoint.status === "enabled";
  const name = isOn ? "Disable" : "Enable";
  return changeButton(name, { route: "POST /v1/webhook_endpoints/{id}", id: endpoint.id }, (change) => ask({
    ...aboutEndpoint(endpoint), title: `${name} this endpoint?`, confirm: name, isPossible: ({ status }) => status === endpoint.status,
    content: ({ url }) => h("p", {}, isOn ? `${url} gets no more events. Events from that time are not sent later.` : `${url} gets the events from now on.`),
    act: () => change({ body: { disabled: isOn } }),
  }));
}

function deleteEndpointButton(endpoint) {
  return changeButton("Delete", { route: "DELETE /v1/webhook_endpoints/{id}", id: endpoint.id }, (change) => ask({
    ...aboutEndpoint(endpoint), title: "Delete this endpoint?", confirm: "Delete", isDanger: true, next: link(["webhooks"]),
    content: ({ url }) => h("p", {}, `${url} gets no more events, and its secret is lost. This cannot be undone.`),
    act: () => change({}),
  }));
}

function endpointActions(endpoint) {
  const main = endpoint.suspended ? resumeButton(endpoint) : endpoint.status === "enabled" && sendButton("Send test event", endpoint, undefined, { style: "main" });
  return [main, toggleButton(endpoint), deleteEndpointButton(endpoint)];
}

function askForEndpoint(change) {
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
      const endpoint = await change({ body });
      // After this dialog has closed.
      setTimeout(() => showSecret(endpoint));
    },
  });
}

function showSecret({ id, url, secret }) {
  ask({
    subject: url, title: "Copy the secret now", confirm: "Done", next: link(["webhooks", id]),
    content: [h("p", {}, "Your receiver needs it to check signatures. It is not shown again."), h("code", { class: "secret", tabindex: 0 }, secret)],
    act: () => {},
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
