// Changes. Each has one idempotency key, which it keeps until its outcome is certain. No later change gets that key.

/* global ask, button, call, h, may, notify, of, refresh, Refused, takeConfirmedDialog */
/* exported changeButton, newKey, quickButton */

/** With these statuses, a node judges the request itself. It would have replayed an attempt that had taken effect. */
const VERDICT_STATUSES = [400, 404, 409, 410, 412, 413, 415, 422];
/** These codes have such a status, but describe the present state of a node or a resource. */
const NO_VERDICT_CODES = ["frozen", "stopped", "replicas-differ", "route-not-found"];
/** These statuses say only that their own attempt had no effect. */
const TEMPORARY_STATUSES = [429, 503, 507];

/**
 * A button that changes something, or false if the token may not use its route. `target` is `{route, id, scope}`, or a
 * list of those. `scope` is the queue, the kind or the collection that the token must cover; the default is the first `id`.
 *
 * `press` gets one function `change(request)` for each target. There is no other way to send a change.
 */
function changeButton(name, target, press, options) {
  const targets = [target].flat();
  if (!targets.every(({ route, id, scope = [id].flat()[0] }) => may(route, scope))) return false;
  const label = () => options?.label ?? `${of("title").textContent}: ${name}`;
  const changes = targets.map(({ route, id }) => (request) => sendChange(route, { id, ...request }, label()));
  return button(name, () => press(...changes), options);
}

/** A `changeButton` that needs no question. `target` can also have the options of `call`. It says `done` afterwards. */
function quickButton(name, target, done, options) {
  return changeButton(name, target, async (send) => {
    await send(target).then(() => notify(done), (error) => notify(error.message));
    await refresh();
  }, options);
}

/**
 * Sends a change, with the options of `call`. While the outcome is unknown, the dialog that the user has confirmed stays
 * locked, and each further confirmation sends the same request again. A change without a dialog opens one for that.
 * So the caller gets only a certain outcome, unless the user gives up.
 *
 * A change that `isInParts` is no transaction: even a refused attempt may have done a part of it.
 */
async function sendChange(route, { isInParts = false, headers: given = {}, ...request }, label) {
  const dialog = takeConfirmedDialog();
  const key = dialog?.takeKey() ?? newKey();
  const version = "if-none-match" in given ? null : (dialog?.version ?? null);
  const headers = { ...(version !== null && { "if-match": `"${version}"` }), ...given };
  const origin = { dialog, name: dialog?.name ?? label, address: location.hash };
  let isUnknown = false;
  for (;;) {
    try {
      return await call(route, { ...request, headers: { ...headers, "idempotency-key": key } });
    } catch (error) {
      if (isVerdict(error)) throw error;
      isUnknown ||= mayHaveEffect(error, isInParts);
      if (!isUnknown) {
        // The browser may have sent an earlier attempt by itself, over a connection that broke.
        dialog?.returnKey(key);
        throw error;
      }
      await waitForConfirmation(origin, error, isInParts);
    }
  }
}

const isVerdict = ({ status, code }) => code !== undefined && VERDICT_STATUSES.includes(status) && !NO_VERDICT_CODES.includes(code);

function mayHaveEffect(error, isInParts) {
  if (!(error instanceof Refused)) return true;
  if (TEMPORARY_STATUSES.includes(error.status)) return isInParts;
  return error.status >= 500 && error.code !== "entity-failed";
}

/** Throws if the user gives up. It leaves out the text of `error`, which may say that nothing happened. */
async function waitForConfirmation({ dialog, name, address }, error, isInParts) {
  const doubt = isInParts ? "It may have been done, wholly or in part." : "It may have been done.";
  const answer = error instanceof Refused ? `the answer ${[error.status, error.code].filter(Boolean).join(" ")}` : "no answer";
  const text = `${doubt} The last attempt got ${answer}. Confirm again to find out. It will not be done twice.`;
  const hasLeft = () => location.hash !== address;
  let isConfirmed = !hasLeft() && await (dialog?.isOpen ? dialog.askAgain(text) : askInNewDialog(name, text));
  // The user has left the page, which closes its dialog, but has not given up.
  if (!isConfirmed && hasLeft()) isConfirmed = await askInNotice(name, text);
  if (!isConfirmed) throw new Error(`${doubt} Check the result before you do it again.`, { cause: error });
}

const askInNewDialog = (subject, text) => new Promise((resolve) => ask({
  subject, title: "The outcome is unknown", confirm: "Confirm", content: h("p", { class: "notice warn" }, text),
  act: () => resolve(true), onClose: () => resolve(false),
}));

/** The notice stays above every page until the user answers it. */
function askInNotice(name, text) {
  const { promise, resolve } = Promise.withResolvers();
  const notice = h("div", { class: "notice warn" }, h("p", {}, h("strong", {}, name), " – ", text),
    h("div", { class: "actions" }, button("Confirm again", () => resolve(true)), button("Dismiss", () => resolve(false))));
  of("doubts").append(notice);
  return promise.finally(() => notice.remove());
}

/** `crypto.randomUUID` exists only with TLS. */
function newKey() {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return "console-" + Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}
