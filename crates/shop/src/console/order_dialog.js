// The button and the dialog of a change to an order. The dialog does exactly what it has announced, or nothing: the server
// computes each refund in a dry run, and the request holds only for the version of the order that the dialog shows.

/* global ask, call, changeButton, h, notify, readAccount */
/* exported orderButton */

/**
 * The button of an action, if the order's state and the token allow it. `action` has the `name` of the button, the `title`
 * and `isDanger` of the dialog, the `route`, the text for when it is `done`, and:
 * - `partId`, if the route has a second id;
 * - `isPossible(order)`;
 * - `fields(order)`: the inputs;
 * - `bodyOf(order, form)`: the request. It throws if the input is wrong;
 * - `describe(order, body, after)`: the announcement. `after` is the order of the dry run, if `hasDryRun` is set;
 * - `confirm`: the name of the button, and `confirmWith(order, body, after)`: its name with the amount, if money moves.
 */
function orderButton(order, action, options) {
  const target = { route: action.route, id: [order.id, action.partId] };
  return action.isPossible(order) && changeButton(action.name, target, (change) => new OrderDialog(action, change).open(order), options);
}

class OrderDialog {
  #action;
  #change;
  #dialog = null;
  /** The latest dry run: `{name, finished}`, and then `after` or `error`. */
  #dryRun = null;

  constructor(action, change) {
    this.#action = action;
    this.#change = change;
  }

  /** Opens the dialog once its first announcement is known. If the order cannot be read again, its version still protects it. */
  async open(shown) {
    const { title, isDanger, isPossible, fields, confirm } = this.#action;
    const read = async () => (await readAccount(shown.id)).order;
    const order = await read().catch(() => shown);
    const content = (seen) => isPossible(seen) && fields(seen);
    if (isPossible(order)) this.#plan(order, new FormData(h("form", {}, content(order))));
    await this.#dryRun?.finished;
    this.#dialog = ask({
      subject: `Order ${order.number} of ${order.customer_id}`, title, isDanger, seen: order, read, isPossible, content,
      preview: (form, seen) => this.#plan(seen, form).text,
      confirm: (form, seen) => this.#plan(seen, form).confirm || confirm,
      act: (form, { seen }) => this.#send(seen, this.#plan(seen, form)),
    });
  }

  /** The request and its announcement, as `{isReady, body, text, confirm}`. If it is not ready, `text` says why. */
  #plan(order, form) {
    const { bodyOf, describe, confirmWith, hasDryRun } = this.#action;
    try {
      const body = bodyOf(order, form);
      const { after, error } = hasDryRun ? this.#dryRunOf(order, body) : { after: null };
      if (after === undefined) return { text: error?.message ?? "Calculating the refund …", needsDryRun: true };
      return { isReady: true, body, text: describe(order, body, after), confirm: confirmWith?.(order, body, after) };
    } catch (error) {
      return { text: error.message };
    }
  }

  #dryRunOf(order, request) {
    // The reason does not change the amount.
    const body = { ...request, reason: undefined };
    const name = JSON.stringify([order.version, body]);
    if (this.#dryRun?.name !== name) {
      this.#dryRun = { name };
      this.#dryRun.finished = this.#run(this.#dryRun, order, body);
    }
    return this.#dryRun;
  }

  async #run(dryRun, { id, version }, body) {
    let present = null;
    try {
      dryRun.after = await call(this.#action.route, { id, body, query: { dry_run: true }, headers: { "if-match": `"${version}"` } });
    } catch (error) {
      present = await readAccount(id).then(({ order }) => order, () => null);
      dryRun.error = error;
    }
    // The user has typed on, and may have confirmed the result of a later dry run.
    if (dryRun !== this.#dryRun) return;
    if (present?.version > version) this.#dialog?.update(present);
    else this.#dialog?.redraw();
  }

  async #send(order, { isReady, needsDryRun, body }) {
    if (needsDryRun) {
      if (this.#dryRun.error !== undefined) this.#dryRun = null;
      this.#dialog.redraw();
      throw new Error("Nothing was done yet. Check the amount, then confirm again.");
    }
    if (!isReady) throw new Error("Nothing was done.");
    // An order does not settle before its charge, which can take days.
    await this.#change({ body, headers: order.payment_status === "authorizing" ? {} : { prefer: "wait=5" } });
    notify(this.#action.done);
  }
}
