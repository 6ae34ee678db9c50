// Changes. Each has one idempotency key, which it keeps until its outcome is certain. No later change gets that key.

/* global ask, call, h, Refused, takeConfirmedDialog */
/* exported change, newKey */

/** With these statuses, a node judges the request itself. It would have replayed an attempt that had taken effect. */
const VERDICT_STATUSES = [400, 404, 409, 410, 412, 413, 415, 422];
/** These codes have such a status, but describe the present state of a node or a resource. */
const NO_VERDICT_CODES = ["frozen", "stopped", "replicas-differ", "route-not-found"];
/** These statuses say only that their own attempt had no effect. */
const TEMPORARY_STATUSES = [429, 503, 507];

/**
 * Sends a change, with the options of `call`. While the outcome is unknown, the dialog that the user has confirmed stays
 * locked, and each further confirmation sends the same request again. A change without a dialog opens one for that.
 * So the caller gets only a certain outcome, unless the user gives up.
 *
 * A change that `isInParts` is no transaction: even a refused attempt may have done a part of it.
 */
async function change(route, { isInParts = false, headers = {}, ...request }) {
  const dialog = takeConfirmedDialog();
  const key = dialog?.takeKey() ?? newKey();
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
      await waitForConfirmation(dialog, error, isInParts);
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
async function waitForConfirmation(dialog, error, isInParts) {
  const doubt = isInParts ? "It may have been done, wholly or in part." : "It may have been done.";
  const answer = error instanceof Refused ? `the answer ${[error.status, error.code].filter(Boolean).join(" ")}` : "no answer";
  const text = `${doubt} The last attempt got ${answer}. Confirm again to find out. It will not be done twice.`;
  const isConfirmed = await (dialog?.isOpen() ? dialog.askAgain(text) : askInNewDialog(text));
  if (!isConfirmed) throw new Error(`${doubt} Check the result before you do it again.`, { cause: error });
}

const askInNewDialog = (text) => new Promise((resolve) => ask({
  title: "The outcome is unknown", confirm: "Confirm", content: h("p", { class: "notice warn" }, text),
  act: () => resolve(true), onClose: () => resolve(false),
}));

/** `crypto.randomUUID` exists only with TLS. */
function newKey() {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return "console-" + Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}
