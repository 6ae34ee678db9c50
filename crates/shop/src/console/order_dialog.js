// A dialog that changes an order. It does exactly what it has announced, or nothing:
//
// - The server computes each refund in a dry run.
// - The request holds only for the version of the order that the dialog shows. After a change to the order, the dialog
//   shows the new facts and waits for another confirmation.
// - While the outcome of its request is unknown, the dialog keeps showing that request.

/* global ask, call, change, h, notify, words */
/* exported OrderDialog */

const ORDER_CHANGED = "The order has changed, so nothing was done. Check the new facts, then confirm again.";

/**
 * `action` has the `title` and `isDanger` of the dialog, the `route`, the text for when it is `done`, and:
 * - `partId`, if the route has a second id;
 * - `isPossible(order)`;
 * - `fields(order, form)`: the inputs, with the values of `form`, which is null at first;
 * - `bodyOf(order, form)`: the request. It throws if the input is wrong;
 * - `describe(order, body, after)`: the announcement. `after` is the order of the dry run, if `hasDryRun` is set;
 * - `confirm`: the name of the button, and `confirmWith(order, body, after)`: its name with the amount, if money moves.
 */
class OrderDialog {
  #action;
  #order;
  #dialog = null;
  #form = null;
  /** The latest dry run: `{name, finished}`, and then `after` or `error`. */
  #dryRun = null;
  /** The plan of a request whose outcome is not known yet. */
  #sent = null;

  constructor(order, action) {
    this.#order = order;
    this.#action = action;
  }

  /** Opens the dialog once its first announcement is known. */
  async open() {
    const { title, isDanger } = this.#action;
    await this.#readOrder();
    this.#plan(new FormData(h("form", {}, this.#fields())));
    await this.#dryRun?.finished;
    const preview = (form) => {
      this.#form = form;
      const { text, obstacle } = this.#plan(form);
      return text ?? obstacle;
    };
    const confirm = (form) => this.#plan(form).confirm || this.#action.confirm;
    this.#dialog = ask({ title, confirm, isDanger, content: this.#fields(), preview, act: (form) => this.#confirm(form) });
  }

  #fields() {
    const { isPossible, fields } = this.#action;
    return h("div", { class: "fields" }, isPossible(this.#order) && fields(this.#order, this.#form));
  }

  /** The request and its announcement, as `{body, text, confirm}`, or the `obstacle` to sending one. */
  #plan(form) {
    const [order, { isPossible, bodyOf, describe, confirmWith, hasDryRun }] = [this.#order, this.#action];
    if (this.#sent !== null) return this.#sent;
    if (!isPossible(order)) return { obstacle: `This is no longer possible. The order's status is now "${words(order.status)}".` };
    try {
      const body = bodyOf(order, form);
      const { after, error } = hasDryRun ? this.#dryRunOf(body) : { after: null };
      if (after !== undefined) return { body, text: describe(order, body, after), confirm: confirmWith?.(order, body, after) };
      return { obstacle: error?.message ?? "Calculating the refund …", needsDryRun: true };
    } catch (error) {
      return { obstacle: error.message };
    }
  }

  #dryRunOf(request) {
    // The reason does not change the amount.
    const body = { ...request, reason: undefined };
    const name = JSON.stringify([this.#order.version, body]);
    if (this.#dryRun?.name !== name) {
      this.#dryRun = { name };
      this.#dryRun.finished = this.#run(this.#dryRun, body);
    }
    return this.#dryRun;
  }

  async #run(dryRun, body) {
    const { id, version } = this.#order;
    try {
      const answer = await call(this.#action.route, { id, body, query: { dry_run: true } });
      if (answer.version === version) dryRun.after = answer;
      else dryRun.error = new Error(ORDER_CHANGED);
    } catch (error) {
      dryRun.error = error;
    }
    if (dryRun.error !== undefined && (await this.#readOrder())) this.#dialog?.warn(ORDER_CHANGED);
    this.#dialog?.redraw();
  }

  /** Shows the present order. Returns true if it has changed. If it cannot be read, `If-Match` still protects it. */
  async #readOrder() {
    const order = await call("GET /v1/orders/{id}", { id: this.#order.id }).catch(() => this.#order);
    if (order.version <= this.#order.version || this.#sent !== null) return false;
    this.#order = order;
    this.#dialog?.redraw(this.#fields());
    return true;
  }

  async #confirm(form) {
    const plan = this.#plan(form);
    if (plan.needsDryRun) {
      if (this.#dryRun.error !== undefined) this.#dryRun = null;
      this.#dialog.redraw();
      throw new Error("Nothing was done yet. Check the amount, then confirm again.");
    }
    if (plan.obstacle !== undefined) throw new Error("Nothing was done.");
    await this.#send(plan);
    notify(this.#action.done);
  }

  async #send(plan) {
    const { id, version } = this.#order;
    this.#sent = plan;
    try {
      await change(this.#action.route, { id: [id, this.#action.partId], body: plan.body, headers: { prefer: "wait=5", "if-match": `"${version}"` } });
    } catch (error) {
      this.#sent = null;
      this.#dialog.redraw(this.#fields());
      if (error.status !== 412) throw error;
      await this.#readOrder();
      throw new Error(ORDER_CHANGED, { cause: error });
    }
  }
}
