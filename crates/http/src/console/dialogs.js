// Dialogs. A dialog names its object, belongs to the page on which it was opened, and changes only what the user saw.

/* global button, editsOf, h, newKey, nodes, of, patch, refresh, renewFields, sentences, wasPressedElsewhere */
/* exported ask, field, notify, takeConfirmedDialog */

/** The open dialog whose `act` runs and has sent no change yet. */
let confirmedDialog = null;

/** Gives that dialog to one change. Returns null if there is none. */
function takeConfirmedDialog() {
  const dialog = confirmedDialog;
  confirmedDialog = null;
  return dialog;
}

/**
 * Asks before a change, and says what it does.
 *
 * - `subject` names the object. The default is the title of the page.
 * - `title`, `content`, `isDanger` and `isWide` make the dialog. `title` and `content` can be functions of `seen`.
 * - `preview(form, seen)` says what the change does with the present input.
 * - `confirm` is the name of the button, or a function like `preview`.
 * - `act(form, {seen, edits})` makes the change. `edits` has only the fields that the user has changed. The inputs are
 *   locked while it runs, which includes the time in which the outcome is unknown. If it fails, the dialog shows why.
 * - `next` is the address to open after the change, unless the user has gone elsewhere.
 *
 * A dialog for an object that can change also has:
 * - `seen`, the object as the page shows it, and `read()`, which reads it again.
 * - `versionOf(seen)`, which is sent as `If-Match`. The default is `seen.version`; `null` sends none.
 * - `factsOf(seen)`, what the dialog says about it. If it is given, the object is read and compared before `act`. Use
 *   it if the route takes no version, or if the version also changes for reasons that do not matter here.
 * - `isPossible(seen)`.
 *
 * If the object has changed, the dialog shows the present one, keeps the user's edits, and asks again.
 */
function ask(options) {
  const dialog = new Dialog(options);
  // A button may load something before it asks, and the user may have left the page by then.
  if (wasPressedElsewhere()) options.onClose?.();
  else dialog.open();
  return dialog;
}

class Dialog {
  #options;
  #seen;
  #fields = h("div", { class: "fields" });
  #heading = h("div", { id: "dialog-title" });
  #effect = h("div", { class: "effect", "aria-live": "polite" });
  #message = h("div", { role: "alert" });
  #submit;
  #form;
  #element;
  /** The values of the fields before the user changed any. */
  #untouched;
  /** The key of a change that was refused without a verdict. The next confirmation uses it again. */
  #key = null;
  /** Tells a change with an unknown outcome whether the user has confirmed it again. */
  #answer = null;

  constructor(options) {
    this.#options = options;
    this.#seen = options.seen;
    this.subject = options.subject ?? of("title").textContent;
    // A double click or a held key confirms once: the dialog may show other facts by the second time.
    const once = (event) => {
      if (event.detail > 1 || (event.repeat && event.key === "Enter")) event.preventDefault();
    };
    const oninput = () => {
      this.warn(null);
      this.redraw();
    };
    this.#submit = h("button", { class: options.isDanger ? "danger" : "main", onclick: once });
    this.#form = h("form", { onsubmit: (event) => this.#confirm(event), oninput, onkeydown: once },
      this.#heading, this.#fields, this.#effect, this.#message,
      h("div", { class: "actions" }, button("Back", () => this.#element.close()), this.#submit));
    this.#element = h("dialog", { "aria-labelledby": "dialog-title", class: options.isWide ? "wide" : null }, this.#form);
  }

  open() {
    const before = document.activeElement;
    const close = () => this.#element.close();
    addEventListener("hashchange", close);
    this.#element.addEventListener("close", () => {
      removeEventListener("hashchange", close);
      this.#answer?.(false);
      this.#options.onClose?.();
      this.#element.remove();
      (before.isConnected ? before : of("title")).focus();
    });
    document.body.append(this.#element);
    this.#fields.append(...nodes(this.#shown(this.#options.content)));
    this.#untouched = new FormData(this.#form);
    this.redraw();
    this.#element.showModal();
  }

  /** The object that the dialog shows. */
  get seen() {
    return this.#seen;
  }

  get isOpen() {
    return this.#element.open;
  }

  /** The title, with the name of the object. */
  get name() {
    const title = this.#shown(this.#options.title);
    return title.includes(this.subject) ? title : `${this.subject}: ${title}`;
  }

  /** Shows the preview again. If `content` is given, it replaces the dialog's. */
  redraw(content) {
    const { preview, confirm } = this.#options;
    if (content !== undefined) patch(this.#fields, nodes(content));
    const title = this.#shown(this.#options.title);
    patch(this.#heading, nodes([!title.includes(this.subject) && h("p", { class: "quiet" }, this.subject), h("h2", {}, title)]));
    this.#submit.hidden = this.#fields.hidden = !this.#isPossible();
    if (!this.#isPossible()) return patch(this.#effect, nodes("This is no longer possible."));
    const form = new FormData(this.#form);
    this.#submit.textContent = typeof confirm === "function" ? confirm(form, this.#seen) : confirm;
    return patch(this.#effect, nodes(preview?.(form, this.#seen)));
  }

  warn(text, tone = "bad") {
    patch(this.#message, nodes(text && h("p", { class: `notice ${tone}` }, text)));
  }

  /** Shows the `present` object after a change by someone else, keeps the user's edits, and says so. */
  update(present) {
    this.#seen = present;
    let news = [];
    if (this.#isPossible() && typeof this.#options.content === "function") {
      [this.#untouched, news] = renewFields(this.#fields, this.#untouched, this.#options.content(present));
    }
    this.redraw();
    const request = this.#isPossible() && "Check the new facts, then confirm again.";
    this.warn(sentences("It has changed meanwhile, so nothing was done.", ...news, request));
  }

  #shown(part) {
    return typeof part === "function" ? part(this.#seen) : part;
  }

  #isPossible() {
    return this.#seen !== null && Boolean(this.#options.isPossible?.(this.#seen) ?? true);
  }

  #confirm(event) {
    event.preventDefault();
    if (this.#submit.hidden || this.#submit.getAttribute("aria-disabled") === "true") return;
    this.#submit.setAttribute("aria-disabled", "true");
    this.warn(null);
    if (this.#answer === null) this.#run();
    else this.#answer(true);
  }

  async #run() {
    const focused = document.activeElement;
    this.#submit.focus();
    this.#fields.inert = true;
    try {
      await this.#act();
    } catch (error) {
      if (this.isOpen) this.warn(error.message);
      else notify(`${this.name} – ${error.message}`);
    }
    this.#fields.inert = false;
    if (confirmedDialog === this) confirmedDialog = null;
    this.#submit.removeAttribute("aria-disabled");
    if (this.isOpen) (focused.isConnected ? focused : this.#submit).focus();
    else refresh();
  }

  async #act() {
    const { act, read, factsOf, next } = this.#options;
    if (factsOf !== undefined) {
      const present = await this.#read();
      if (!this.isOpen) throw new Error("Nothing was done, because the dialog was closed.");
      if (present === null || JSON.stringify(factsOf(present)) !== JSON.stringify(factsOf(this.#seen))) return this.#showChange(present);
      this.#seen = present;
    }
    confirmedDialog = this;
    try {
      await act(new FormData(this.#form), { seen: this.#seen, edits: editsOf(this.#form, this.#untouched) });
    } catch (error) {
      if (error.status !== 412 || read === undefined || !this.isOpen) throw error;
      return this.#showChange(await this.#read());
    }
    if (next !== undefined && this.isOpen) location.hash = next;
    return this.#element.close();
  }

  /** The present object, or null if it is gone. */
  #read() {
    return this.#options.read().catch((error) => {
      if (error.code === "not-found") return null;
      throw new Error(sentences("Nothing was done.", error.message), { cause: error });
    });
  }

  #showChange(present) {
    refresh();
    if (present !== null) return this.update(present);
    this.#options = { ...this.#options, title: this.#shown(this.#options.title) };
    this.#seen = null;
    this.redraw();
    return this.warn("It was deleted meanwhile, so nothing was done.");
  }

  // ---- for `sendChange`

  get version() {
    const { read, versionOf = (seen) => seen.version } = this.#options;
    return (read && versionOf?.(this.#seen)) ?? null;
  }

  takeKey() {
    const taken = this.#key ?? newKey();
    this.#key = null;
    return taken;
  }

  returnKey(unused) {
    this.#key = unused;
  }

  /** Resolves to true if the user confirms again, and to false if the dialog closes. */
  askAgain(text) {
    this.warn(text, "warn");
    this.#submit.removeAttribute("aria-disabled");
    return new Promise((resolve) => (this.#answer = resolve)).finally(() => (this.#answer = null));
  }
}

/** A labelled input for a form. */
function field(label, name, props = {}, hint = null) {
  return h("label", { class: "field" }, h("span", {}, label), h("input", { name, autocomplete: "off", ...props }),
    hint && h("small", {}, hint));
}

/** Says once what was done, also to screen readers. */
function notify(text) {
  of("toast").textContent = text;
  clearTimeout(notify.timer);
  notify.timer = setTimeout(() => (of("toast").textContent = ""), 6000);
}
