// The dialogs of the pages Entities and Needs attention.

/* global api, fill, row, until */

const onHand = async (sku) => (await api("GET", `/v1/inventory/${sku}`)).on_hand;

row({
  name: "Send a command", button: "Send a command",
  prepare: async (sku) => {
    await api("PUT", `/v1/inventory/${sku}`, { on_hand: 6 });
    return { page: `entities/stock/${sku}`, subject: sku, sku };
  },
  fill: () => fill("Command as JSON", '{"adjust": {"delta": 3, "reason": "found"}}'),
  isDone: async ({ sku }) => await onHand(sku) === 9,
  colleague: ({ sku }) => api("PUT", `/v1/inventory/${sku}`, { on_hand: 20 }),
  says: "It has changed meanwhile", isMerged: async ({ sku }) => await onHand(sku) === 23,
});

async function deadLetter(queue) {
  const task = await api("POST", "/v1/tasks", { queue, payload: 1, retry: { attempts_max: 1 } });
  const { tasks: [{ lease_token }] } = await api("POST", `/v1/queues/${queue}/lease`, { worker: "web-1", wait: "20s" });
  await api("POST", `/v1/tasks/${task.id}/fail`, { lease_token, error: "out of paper" });
  const letters = async () => (await api("GET", "/admin/v1/dead-letters?limit=100")).data;
  const { id } = await until(async () => (await letters()).find((letter) => letter.entity.id === task.id));
  return { page: "attention", subject: id, id, task: task.id };
}

const isGone = async ({ id }) => await api("GET", `/admin/v1/dead-letters/${id}`) === null;

row({
  name: "Discard a dead letter", button: ({ id }) => `Discard ${id}`, prepare: deadLetter, isDone: isGone,
  colleague: ({ id }) => api("POST", `/admin/v1/dead-letters/${id}/retry`, {}), says: "so nothing was done",
});

row({
  name: "Retry a dead letter", button: ({ id }) => `Try ${id} again`, isQuick: true, prepare: deadLetter,
  isDone: async (made) => await isGone(made) && (await api("GET", `/v1/tasks/${made.task}`)).status === "queued",
});
