// The dialogs of the pages Queues, Tasks and Schedules.

/* global api, fill, row */

const readQueue = ({ queue }) => api("GET", `/v1/queues/${queue}`);
const readTask = ({ id }) => api("GET", `/v1/tasks/${id}`);
const enqueue = ({ queue }) => api("POST", "/v1/tasks", { queue, payload: 1 });
const lease = async ({ queue }) => (await api("POST", `/v1/queues/${queue}/lease`, { worker: "web-1", wait: "20s" })).tasks[0];

async function endNext(made, action, body) {
  const { id, lease_token } = await lease(made);
  await api("POST", `/v1/tasks/${id}/${action}`, { lease_token, ...body });
}

const failNext = (made) => endNext(made, "fail", { error: "out of paper", retry: false });

async function queued(queue) {
  const { id } = await enqueue({ queue });
  return { page: `queues/${queue}`, subject: queue, queue, id };
}

async function failed(queue) {
  const made = await queued(queue);
  await failNext(made);
  return made;
}

const onTaskPage = (prepare) => async (queue) => {
  const made = await prepare(queue);
  return { ...made, page: `tasks/${made.id}`, subject: made.id };
};

/** A check that the queue has these settings or counts. */
const has = (wanted) => async (made) => {
  const queue = await readQueue(made);
  return Object.entries(wanted).every(([name, value]) => (queue.counts[name] ?? queue[name]) === value);
};

const configure = (settings) => ({ queue }) => api("PUT", `/v1/queues/${queue}`, settings);

row({
  name: "Set a queue's limits", button: "Set limits", prepare: queued,
  fill: () => fill("Tasks per second", "5"), isDone: has({ rate_per_second: 5, version: 1 }),
  colleague: configure({ concurrency: 2 }), says: "It has changed meanwhile", isMerged: has({ rate_per_second: 5, concurrency: 2 }),
});

row({
  name: "Pause a queue", button: "Pause", prepare: queued, isDone: has({ paused: true, version: 1 }),
  colleague: configure({ concurrency: 2 }), says: "It has changed meanwhile", isMerged: has({ paused: true, concurrency: 2 }),
});

row({
  name: "Resume a queue", button: "Resume",
  prepare: async (queue) => {
    await configure({ paused: true })({ queue });
    return queued(queue);
  },
  isDone: has({ paused: false, version: 2 }), colleague: configure({ paused: false }), says: "This is no longer possible",
});

row({
  name: "Purge a queue", button: "Purge", prepare: queued, isDone: has({ queued: 0 }),
  colleague: enqueue, says: "Purge 2 waiting tasks", isMerged: has({ queued: 0 }),
});

row({
  name: "Retry a queue's failed tasks", button: "Retry failed", prepare: failed, isDone: has({ queued: 1, failed: 0 }),
  colleague: (made) => enqueue(made).then(() => failNext(made)), says: "Retry 2 failed tasks", isMerged: has({ queued: 2, failed: 0 }),
});

row({ name: "Retry a task", button: "Retry", isQuick: true, prepare: onTaskPage(failed), isDone: has({ queued: 1, failed: 0 }) });

const isCancelled = async (made) => (await readTask(made)).status === "cancelled";

row({
  name: "Cancel a task", button: "Cancel task", prepare: onTaskPage(queued), isDone: isCancelled,
  colleague: lease, says: "Its worker is told to stop", isMerged: isCancelled,
});

row({
  name: "Delete a task", button: "Delete", prepare: onTaskPage(failed), isDone: async (made) => await readTask(made) === null,
  colleague: ({ id }) => api("POST", `/v1/tasks/${id}/retry`, {}), says: "This is no longer possible",
});

const readSchedule = ({ queue }) => api("GET", `/v1/schedules/${queue}`);
const putSchedule = (queue, every) => api("PUT", `/v1/schedules/${queue}`, { every, task: { queue, payload: 1 } });
const tellSchedule = (action) => ({ queue }) => api("POST", `/v1/schedules/${queue}/${action}`, {});
const isDeleted = async (made) => await readSchedule(made) === null;

async function schedule(queue) {
  await putSchedule(queue, "24h");
  return { page: `schedules/${queue}`, subject: queue, queue };
}

row({
  name: "Run a schedule", button: "Run now", prepare: schedule, isDone: has({ queued: 1 }),
  colleague: tellSchedule("trigger"), says: "It has changed meanwhile", isMerged: has({ queued: 2 }),
});

row({
  name: "Delete a schedule", button: "Delete", prepare: schedule, isDone: isDeleted,
  colleague: ({ queue }) => putSchedule(queue, "5h"), says: "Every 5h", isMerged: isDeleted,
});

row({ name: "Pause a schedule", button: "Pause", isQuick: true, prepare: schedule, isDone: async (made) => (await readSchedule(made)).paused });

row({
  name: "Resume a schedule", button: "Resume", isQuick: true,
  prepare: async (queue) => {
    const made = await schedule(queue);
    await tellSchedule("pause")(made);
    return made;
  },
  isDone: async (made) => !(await readSchedule(made)).paused,
});
