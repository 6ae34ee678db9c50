// The dialogs and buttons of the page Webhooks.

/* global api, fill, row */

const ENDPOINTS = "/v1/webhook_endpoints";
/** The node refuses every event at this address of its own. */
const hookUrl = (name) => `${location.origin}/no-hook/${name}`;
const endpointNow = ({ id }) => api("GET", `${ENDPOINTS}/${id}`);
const endpointsAt = async (url) => (await api("GET", ENDPOINTS)).data.filter((endpoint) => endpoint.url === url);
const describeEndpoint = ({ id }) => api("POST", `${ENDPOINTS}/${id}`, { description: "checked" });

/** A cluster has at most 16 endpoints, so each row deletes those of the rows before. */
async function deleteEndpoints() {
  for (const { id } of (await api("GET", ENDPOINTS)).data) await api("DELETE", `${ENDPOINTS}/${id}`);
}

async function newEndpoint(name) {
  await deleteEndpoints();
  const { id, url } = await api("POST", ENDPOINTS, { url: hookUrl(name), enabled_events: ["reservation.expired"] });
  return { page: `webhooks/${id}`, subject: url, id };
}

row({
  name: "Add endpoint", button: "Add endpoint",
  prepare: async (name) => {
    await deleteEndpoints();
    return { page: "webhooks", subject: "Webhooks", url: hookUrl(name) };
  },
  fill: ({ url }) => fill("URL", url) && fill("Events", "reservation.expired"),
  isDone: async ({ url }) => (await endpointsAt(url)).length === 1,
  colleague: ({ url }) => api("POST", ENDPOINTS, { url: `${url}/other`, enabled_events: ["reservation.expired"] }),
  isMerged: async ({ url }) => (await endpointsAt(url)).length === 1 && (await endpointsAt(`${url}/other`)).length === 1,
});

for (const [button, status] of [["Disable", "disabled"], ["Enable", "enabled"]]) {
  const isDone = async (made) => (await endpointNow(made)).status === status;
  row({
    name: `${button} an endpoint`, button, isDone,
    prepare: async (name) => {
      const made = await newEndpoint(name);
      if (status === "enabled") await api("POST", `${ENDPOINTS}/${made.id}`, { disabled: true });
      return made;
    },
    colleague: describeEndpoint, says: "It has changed meanwhile",
    isMerged: async (made) => await isDone(made) && (await endpointNow(made)).description === "checked",
  });
}

const isEndpointGone = async (made) => await endpointNow(made) === null;

row({
  name: "Delete an endpoint", button: "Delete", prepare: newEndpoint, isDone: isEndpointGone,
  colleague: describeEndpoint, says: "It has changed meanwhile", isMerged: isEndpointGone,
});

row({
  name: "Send test event", button: "Send test event", isQuick: true, prepare: newEndpoint,
  isDone: async ({ id }) => (await api("GET", `${ENDPOINTS}/${id}/deliveries`)).data.length === 1,
});

// ---- a suspended endpoint

/** Only a restore suspends an endpoint. So these are reported as suspended until the node gets the request that resumes them. */
const suspendedIds = new Set();
const kitFetch = window.fetch;
window.fetch = async (url, request) => {
  const resumed = /webhook_endpoints\/(\w+)\/suspension/.exec(url)?.[1];
  const response = await kitFetch(url, request);
  if (response.ok) suspendedIds.delete(resumed);
  if (!response.ok || suspendedIds.size === 0 || !/webhook_endpoints(\/\w+)?$/.test(url)) return response;
  const body = await response.json();
  for (const endpoint of body.data ?? [body]) endpoint.suspended = suspendedIds.has(endpoint.id);
  return Response.json(body);
};

row({
  name: "Resume an endpoint", button: ({ subject }) => `Resume ${subject}`,
  prepare: async (name) => {
    const made = await newEndpoint(name);
    suspendedIds.add(made.id);
    return made;
  },
  isDone: ({ id }) => !suspendedIds.has(id),
  colleague: ({ id }) => suspendedIds.delete(id), says: "This is no longer possible",
});
