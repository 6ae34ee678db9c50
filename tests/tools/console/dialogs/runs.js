// The dialogs of the pages Workflows and Actors. The rows act as the worker.

/* global api, fill, row */

const read = ({ page }) => api("GET", `/v1/${page}`);
const post = (action, body = {}) => ({ page }) => api("POST", `/v1/${page}/${action}`, body);
const has = (wanted) => async (made) => {
  const run = await read(made);
  return Object.entries(wanted).every(([name, value]) => run[name] === value);
};
const isDeleted = async (made) => await read(made) === null;

/** Leases the run of a kind, and commits once. */
async function work({ kind }, then, ops = []) {
  const { runs: [{ id, lease_token, seen }] } = await api("POST", "/v1/runs/lease", { kind, wait: "20s" });
  await api("POST", "/v1/runs/commit", { commits: [{ id, lease_token, seen, number: 1, ops, then }] });
}

/** A `prepare` that goes on with the run of another one. */
const after = (prepare, change) => async (kind) => {
  const made = await prepare(kind);
  await change(made);
  return made;
};

const block = (made) => work(made, { block: "KeyError: vase" });

async function workflow(kind) {
  await api("PUT", `/v1/workflows/${kind}/ord_1`, {});
  return { page: `workflows/${kind}/ord_1`, subject: `${kind} ord_1`, kind };
}

const waiting = after(workflow, (made) => work(made, "park", [{ op: "wait", name: "picking", any: [{ signal: "picked" }] }]));
const cancelByForce = post("cancel", { force: true });

row({
  name: "Send a signal", button: "Send signal", prepare: waiting, isDone: has({ status: "queued", unread_signals: 0 }),
  colleague: post("signals/picked"), says: "It waits for no signal",
});

row({
  name: "Ask a workflow", button: "Ask", prepare: waiting, fill: () => fill("Name", "eta"), isDone: has({ status: "waiting", unread_signals: 1 }),
  colleague: cancelByForce, says: "This is no longer possible",
});

row({
  name: "Cancel a workflow", button: "Cancel workflow", prepare: workflow, isDone: has({ cancel_requested: true }),
  colleague: block, says: "It stays blocked", isMerged: has({ status: "blocked", cancel_requested: true }),
});

row({
  name: "Delete a workflow", button: "Delete", prepare: after(workflow, cancelByForce), isDone: isDeleted,
  colleague: ({ page }) => api("PUT", `/v1/${page}`, { reuse: true }), says: "This is no longer possible",
});

row({ name: "Resume a workflow", button: "Resume", isQuick: true, prepare: after(workflow, block), isDone: has({ status: "queued" }) });

/** An actor with two messages. */
async function actor(kind) {
  const made = { page: `actors/${kind}/ada`, subject: `${kind} ada`, kind };
  await post("calls/add")(made);
  await post("calls/add")(made);
  return made;
}

row({
  name: "Send a message", button: "Send message", prepare: actor, fill: () => fill("Method", "pay"), isDone: has({ waiting: 3 }),
  colleague: ({ page }) => api("DELETE", `/v1/${page}`), says: "It was deleted meanwhile",
});

row({
  name: "Skip a message", button: "Skip message", prepare: after(actor, block), isDone: has({ last_handled: 1 }),
  colleague: (made) => post("resume", { skip: true })(made).then(() => block(made)), says: "Skip message 2?", isMerged: has({ last_handled: 2 }),
});

row({
  name: "Delete an actor", button: "Delete", prepare: actor, isDone: isDeleted,
  colleague: post("calls/add"), says: "The inbox has 3 messages", isMerged: isDeleted,
});

row({ name: "Resume an actor", button: "Resume", isQuick: true, prepare: after(actor, block), isDone: has({ status: "queued" }) });
