// Presses every visible button, on the pages of the objects that the rows of `kit.js` prepare.

/* global buttonOf, closeDialogs, confirmIn, frame, goTo, idle, kit, mayOpen, nameOf, newName, openDialog, parseAddress */
/* global prepare, rights, rows, submitOf, textOf, until */
/* exported pressOnEveryList, pressOnRow, pressed */

/** Buttons of the same name count as one if they are on the same kind of page, in the same card, and for the same state. */
const pressed = new Set();

function identityOf(button) {
  const entry = button.closest("tr, li");
  const states = [...entry?.querySelectorAll(".badge") ?? []].map((badge) => badge.textContent);
  const parts = [frame.page.path, frame.args.length, textOf("#beside"), button.closest(".card")?.dataset.key, states, button.textContent];
  return parts.join(" | ").replace(/\d+/g, "N");
}

const nextButton = () => [...document.querySelectorAll("main button[type=button]")]
  .find((button) => button.checkVisibility() && !pressed.has(identityOf(button)));

/** Confirms a dialog with the row's input if it is the row's, and otherwise with any input that its fields accept. */
async function pressAndConfirm(button, one, made) {
  pressed.add(identityOf(button));
  const isOfRow = one !== undefined && nameOf(button) === buttonOf(one, made);
  button.click();
  await idle();
  const dialog = openDialog();
  if (dialog !== null) {
    if (isOfRow) await one.fill?.(made);
    for (const input of dialog.querySelectorAll("input:invalid:not([type=file])")) {
      input.value = input.type === "number" ? 1 : newName();
      input.dispatchEvent(new Event("input", { bubbles: true }));
    }
    await idle();
    if (!submitOf(dialog).hidden) await confirmIn(dialog);
  }
  await closeDialogs();
}

/** Also presses the buttons that appear after a change. Returns true if there was a button. */
async function pressAllOn(page, one, made) {
  const before = pressed.size;
  for (;;) {
    await goTo(page);
    const button = nextButton();
    if (button === undefined) return pressed.size > before;
    await pressAndConfirm(button, one, made);
  }
}

/** Runs `work`, and returns what is wrong, or null. */
async function refusalsOf(what, work) {
  kit.answers = [];
  const failure = await work().then(() => [], (error) => [`${error.message} The page says: ${textOf("dialog")}`]);
  const wrong = [...kit.answers.filter(({ status }) => [403, 409].includes(status)).map(({ text }) => text), ...failure];
  return wrong.length === 0 ? null : `${what}: ${wrong.join("; ")}`;
}

function pressOnRow(at) {
  const one = rows[at];
  return refusalsOf(one.name, async () => {
    // Tokens that change nothing share one object.
    sessionStorage[`row ${at}`] ??= JSON.stringify(await prepare(one));
    const shared = JSON.parse(sessionStorage[`row ${at}`]);
    if (!mayOpen(...parseAddress(`#/${shared.page}`))) return;
    if (rights.token.role === "read") {
      await pressAllOn(shared.page);
      return;
    }
    // One change can hide another button, so each round begins with a new object.
    for (let hasPressed = true; hasPressed;) {
      const made = await prepare(one);
      hasPressed = await pressAllOn(made.page, one, made);
    }
  });
}

function pressOnEveryList() {
  return refusalsOf("The lists", async () => {
    await until(() => textOf("#nav"));
    for (const { hash } of [...document.querySelectorAll("#nav a")]) await pressAllOn(hash.slice(2));
  });
}
