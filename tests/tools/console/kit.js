// Tries the dialogs of the console from within its page. Each file in `dialogs/` describes some of them with `row`.

/* global ask:writable, call:writable, frame, named, press, refresh, sendChange:writable, textOf, visit */
/* exported api, chooseFile, row, tryRow, uncovered */

const WAIT_MS = 20_000;
/** None of these says what became of an earlier attempt. 502 is the answer of a load balancer. */
const REFUSALS = [[429, "overloaded"], [503, "unavailable"], [502], [507, "disk-full"], [500, "internal"], [403, "forbidden"], [409, "frozen"]];

const rows = [];

/**
 * Describes a dialog, or a button that changes something. Each function but `prepare` gets what `prepare` has returned.
 *
 * - `name`: for the test's report.
 * - `prepare(name)` creates an object, and returns `{page, subject, …}`: its page, and the text that names it in the dialog.
 *   `name` is new each time, and fits a queue, a kind, a collection or a SKU.
 * - `button`: the name of the button, or a function that returns it.
 * - `fill()`, if the dialog has inputs.
 * - `isDone()` is true if the change was made exactly once. A dialog that changes nothing has none.
 * - `colleague()` changes the object while the dialog is open. If that must stop the change, `says` is what the dialog
 *   then says. `isMerged()` checks the end. With both, the user confirms a second time.
 * - `isQuick`: the button asks no question, so it needs no `colleague`.
 */
function row(description) {
  rows.push(description);
}

const realFetch = fetch;
/** The token for `api`, if the node needs one. */
const kit = { token: null, objects: 0, pending: 0, steps: [], sent: [], answers: [], routes: new Set(), dialogLines: new Set() };

/** A request of a colleague or a program. Returns the answer's JSON, or null for a GET of something that does not exist. */
async function api(method, path, body, headers = {}) {
  const all = { "content-type": "application/json", ...(kit.token && { authorization: `Bearer ${kit.token}` }), ...headers };
  const response = await realFetch(path, { method, headers: all, body: JSON.stringify(body) });
  const text = await response.text();
  if (method === "GET" && response.status === 404) return null;
  check(response.ok, `${method} ${path} got ${response.status}: ${text}`);
  return text === "" ? null : JSON.parse(text);
}

function check(isTrue, failure) {
  if (!isTrue) throw new Error(failure);
}

/** Waits until `condition` gives a true value, and returns that. */
async function until(condition, what = String(condition)) {
  for (const began = Date.now(); Date.now() - began < WAIT_MS;) {
    const value = await condition();
    if (value) return value;
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
  throw new Error(`This never happens: ${what}`);
}

function chooseFile(name, text) {
  const files = new DataTransfer();
  files.items.add(new File([text], name));
  const input = document.querySelector("dialog [type=file]");
  input.files = files.files;
  for (const kind of ["input", "change"]) input.dispatchEvent(new Event(kind, { bubbles: true }));
}

// ---- what the page does

/** The node gets a change whose step is `lost`, but the page gets no answer. A refusal does not reach the node. */
window.fetch = async (url, request) => {
  const { "idempotency-key": key, "if-match": version } = request.headers;
  const step = key && kit.steps.shift();
  if (key) kit.sent.push(JSON.stringify([url, key, version, request.body]));
  if (Array.isArray(step)) {
    const [status, code] = step;
    return code ? Response.json({ code, detail: "nothing happened" }, { status }) : new Response("Bad Gateway", { status });
  }
  const response = await realFetch(url, request);
  if (step === "lost") throw new Error("lost");
  if (!response.ok) kit.answers.push({ status: response.status, text: `${request.method} ${url}: ${await response.clone().text()}` });
  return response;
};

const real = { ask, call, sendChange };
ask = (options) => {
  kit.dialogLines.add(Number(/:(\d+):\d+\)?$/.exec(new Error().stack.split("\n")[2])[1]));
  return real.ask(options);
};
call = (...request) => {
  kit.pending += 1;
  return real.call(...request).finally(() => (kit.pending -= 1));
};
sendChange = (route, ...rest) => {
  kit.routes.add(route);
  return real.sendChange(route, ...rest);
};

/** The dialogs and the changing routes in the console's scripts that no row has reached. */
async function uncovered() {
  const page = await (await realFetch("console")).text();
  const routes = [...page.matchAll(/"((?:POST|PUT|PATCH|DELETE) \/[^"]*)"/g)].map((found) => found[1]);
  const isUntried = (line, at) => /(?<!function )\bask\(/.test(line) && !kit.dialogLines.has(at + 1);
  return [...new Set(routes.filter((route) => !kit.routes.has(route))), ...page.split("\n").filter(isUntried)];
}

// ---- what the user does

const openDialog = () => document.querySelector("dialog[open]");
const submitOf = (dialog) => dialog.querySelector("form > .actions > :last-child");
const isWaiting = (dialog) => submitOf(dialog).getAttribute("aria-disabled") === "true";
const alertOf = (dialog) => dialog.querySelector("form > [role=alert]").textContent;
const buttonOf = ({ button }, made) => (typeof button === "function" ? button(made) : button);
const prepare = (one) => one.prepare(`t${(kit.objects += 1)}x`);

/** Waits until no request is in flight, also none that follows another. */
async function idle() {
  let quiet = 0;
  await until(() => (quiet = kit.pending === 0 ? quiet + 1 : 0) > 1, "the page's requests end");
}

async function closeDialogs() {
  await idle();
  openDialog()?.close();
  await until(() => document.querySelector("dialog") === null, "the dialog closes");
}

async function goTo(page) {
  history.pushState(null, "", `#/${page}`);
  await visit();
  await until(() => frame.data !== null || frame.error !== null, `${page} loads`);
}

async function pressButton(one, made) {
  const name = buttonOf(one, made);
  await goTo(made.page);
  // A list may lag behind its objects.
  await until(() => named("main button", name) ?? refresh(), `the button “${name}” appears`);
  press(name);
}

async function open(one, made) {
  await pressButton(one, made);
  const dialog = await until(openDialog, "the dialog opens");
  check(dialog.querySelector("#dialog-title").textContent.includes(made.subject), `The title does not name ${made.subject}.`);
  await one.fill?.(made);
  await idle();
  return dialog;
}

async function confirmIn(dialog) {
  check(!submitOf(dialog).hidden, "The dialog cannot be confirmed.");
  submitOf(dialog).click();
  await until(() => !dialog.open || !isWaiting(dialog), "the dialog gets its answer");
}

// ---- the trials

async function tryBack(one, made) {
  history.pushState(null, "", "#/jobs");
  const dialog = await open(one, made);
  history.back();
  await until(() => !dialog.isConnected && frame.page.path === "jobs", "Back closes the dialog");
  check(kit.sent.length === 0, "Back has sent a change.");
}

async function tryLostAnswer(one, made) {
  kit.steps = ["lost", ...REFUSALS];
  if (one.isQuick) await pressButton(one, made);
  else await confirmIn(await open(one, made));
  for (const answer of ["no answer", ...REFUSALS.map(([status]) => `the answer ${status}`)]) {
    const dialog = await until(openDialog, "a dialog says that the outcome is unknown");
    const text = textOf("dialog[open]");
    check(text.includes("It may have been done") && text.includes(`got ${answer}`), `The dialog does not report ${answer}.`);
    check(!/nothing (happened|was done)/i.test(text), "The dialog says that nothing was done.");
    check([...dialog.querySelectorAll("input, select, textarea")].every((input) => input.closest("[inert]")), "An input is not locked.");
    await confirmIn(dialog);
    await idle();
    if (kit.steps.length === 0 && kit.sent.length > REFUSALS.length + 1) check(!dialog.open, "The repeated change is refused.");
  }
  check(new Set(kit.sent.slice(0, REFUSALS.length + 2)).size === 1, `The attempts differ: ${kit.sent}`);
  check(kit.answers.every(({ text }) => text.startsWith("GET")), `The repeated change is refused: ${JSON.stringify(kit.answers)}`);
  await until(() => one.isDone(made), "the change is made exactly once");
}

async function tryColleague(one, made) {
  check(one.colleague && (one.says || one.isMerged), "The row needs `colleague`, and `says` or `isMerged`.");
  const dialog = await open(one, made);
  await one.colleague(made);
  await confirmIn(dialog);
  if (one.says) {
    await idle();
    check(dialog.open && dialog.innerText.includes(one.says), `The dialog does not say “${one.says}”.`);
    if (!one.isMerged) return;
    await confirmIn(dialog);
  }
  check(!dialog.open, `The dialog stays open: ${alertOf(dialog)}`);
  await until(() => one.isMerged(made), "both changes hold");
}

/** Tries one row. Returns what is wrong, or null. */
async function tryRow(at) {
  const one = rows[at];
  const trials = [!one.isQuick && tryBack, one.isDone && tryLostAnswer, one.isDone && !one.isQuick && tryColleague].filter(Boolean);
  let made;
  for (const trial of trials) {
    try {
      // Back has changed nothing.
      if (made === undefined || trial === tryColleague) made = await prepare(one);
      Object.assign(kit, { steps: [], sent: [], answers: [] });
      await trial(one, made);
    } catch (error) {
      return `${one.name}, ${trial.name}: ${error.message} The page says: ${textOf("dialog") || textOf("main").slice(0, 1000)}`;
    } finally {
      await closeDialogs();
    }
  }
  return null;
}
