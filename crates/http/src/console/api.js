// Requests to this node. Every route is written with its method, as one string, and tests compare it with the API's description.

/* global h, isLimited, sentences, STAND_INS */
/* exported attempt, call, download, follow, parseExactly, readClusterEvents, Refused, TOKEN, Unanswered */

// Longer than a node takes to say that there is no quorum.
const TIMEOUT_MS = 8000;
// An import or an export of a large table, or a search through one.
const FILE_TIMEOUT_MS = 600_000;
const RECONNECT_MS = 1000;
const TOKEN = "quorate-token";

/** A problem that the node answered with. */
class Refused extends Error {
  constructor(status, body) {
    const fields = (body.errors ?? []).map(({ field, detail }) => `${field} ${detail}`).join("; ");
    super(sentences(fields || body.detail || `The node answered ${status}.`));
    this.status = status;
    this.code = body.code;
    this.problem = body;
  }
}

/** No answer, or only a part of one. */
class Unanswered extends Error {}

/**
 * The only place that sends a request. `id` is the value of the path's parameter, or a list of them. `body` is sent as
 * JSON; a `Blob` is sent unchanged, with its own type.
 */
function send(route, { id = "", query = {}, body, headers = {}, signal }) {
  const [method, path] = route.split(" ");
  const token = sessionStorage.getItem(TOKEN);
  if (token !== null) headers.authorization = `Bearer ${token}`;
  const isJson = body !== undefined && !(body instanceof Blob);
  if (isJson) headers["content-type"] = "application/json";
  const given = Object.entries(query).filter(([, value]) => value !== null && value !== undefined && value !== "");
  const ids = [id].flat();
  // Relative, because the routes can be mounted at any path.
  const url = "." + path.replace(/\{\w+\}/g, () => encodeURIComponent(ids.shift())) + (given.length > 0 ? `?${new URLSearchParams(given)}` : "");
  return fetch(url, { method, headers, signal, cache: "no-store", body: isJson ? JSON.stringify(body) : body });
}

async function call(route, request = {}) {
  const entries = isLimited() && STAND_INS[route]?.();
  if (entries) return { data: await Promise.all(entries), has_more: false };
  // A browser resolves these segments even if they are escaped, so the request would reach another route.
  const dots = [request.id].flat().find((id) => id === "." || id === "..");
  if (dots !== undefined) throw new Refused(400, { detail: `A browser cannot send the name “${dots}”. Use another client.` });
  const [response, body] = await exchange(route, request).catch((error) => {
    throw new Unanswered(`This node does not answer (${error.message}).`);
  });
  if (!response.ok) throw new Refused(response.status, body);
  // The body of a document has no version.
  return request.withVersion ? { value: body, version: response.headers.get("etag").replace(/\D/g, "") } : body;
}

async function exchange(route, request) {
  const isLong = request.isLong || request.isDownload || request.body instanceof Blob;
  const response = await send(route, { ...request, signal: AbortSignal.timeout(isLong ? FILE_TIMEOUT_MS : TIMEOUT_MS) });
  if (request.isDownload && response.ok) return [response, await response.blob()];
  const isJson = (response.headers.get("content-type") ?? "").includes("json");
  const text = await response.text();
  return [response, isJson ? (request.isExact ? parseExactly : JSON.parse)(text) : text];
}

/** Like `JSON.parse`, but a number that JavaScript would round keeps its text, for `JSON.stringify` and for elements. */
const parseExactly = (text) => JSON.parse(text, exactNumbers);

/** Old browsers do not give the source. */
function exactNumbers(key, value, { source } = {}) {
  if (typeof value !== "number" || source === undefined) return value;
  const digits = (number) => number.replace(/e.*|\D/gi, "").replace(/^0+|0+$/g, "");
  const isRounded = Math.abs(value) > Number.MAX_SAFE_INTEGER || digits(source) !== digits(String(value));
  return isRounded ? JSON.rawJSON(source) : value;
}

/** Saves an answer as a file, once all of it has arrived. A link could not send the token. */
async function download(route, query, name) {
  const url = URL.createObjectURL(await call(route, { query, isDownload: true }));
  h("a", { href: url, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(url), FILE_TIMEOUT_MS);
}

/**
 * Follows server-sent events until `signal` aborts, and calls `onEvent` after each. `EventSource` could not send the
 * token. A page reads its data again after an event, so this reads only the events' ids.
 */
async function follow({ route, id }, signal, onEvent) {
  let last;
  while (!signal.aborted) {
    try {
      const headers = { accept: "text/event-stream", ...(last && { "last-event-id": last }) };
      const response = await send(route, { id, headers, signal });
      // Then the page only asks from time to time.
      if (!response.ok) return;
      let rest = "";
      for await (const text of response.body.pipeThrough(new TextDecoderStream())) {
        const lines = (rest + text).split("\n");
        rest = lines.pop();
        for (const line of lines) {
          if (line.startsWith("id:")) last = line.slice(3).trim();
          if (line.startsWith("data:")) onEvent();
        }
      }
    } catch {
      // The connection was lost. The page itself says so.
    }
    await new Promise((resolve) => setTimeout(resolve, RECONNECT_MS));
  }
}

/** The result of one part of a page, which fails by itself. A missing token concerns the whole page. */
async function attempt(promise) {
  try {
    return { value: await promise };
  } catch (error) {
    if (error.status === 401 || error instanceof Unanswered) throw error;
    return { error };
  }
}

// ---- the events of the cluster, as this node has seen them

const CLUSTER_EVENTS_MAX = 2000;
let clusterEvents = [];
let reading = null;

/** All events that the node still keeps, oldest first. Only new ones are requested. */
function readClusterEvents() {
  reading ??= readNewEvents().finally(() => (reading = null));
  return reading;
}

async function readNewEvents() {
  for (;;) {
    const query = { limit: 100, starting_after: clusterEvents.at(-1)?.id };
    const page = await call("GET /admin/v1/events", { query }).catch((error) => {
      // The node was restarted, or no longer keeps that event.
      if (clusterEvents.length === 0 || error.status !== 400) throw error;
      clusterEvents = [];
      return { data: [], has_more: true };
    });
    clusterEvents = [...clusterEvents, ...page.data].slice(-CLUSTER_EVENTS_MAX);
    if (!page.has_more) return clusterEvents;
  }
}
