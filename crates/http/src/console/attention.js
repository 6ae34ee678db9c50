// Everything that makes no progress without a person. Its page comes first in the navigation, with the number of cases.

/* global addPage, ask, attempt, call, card, changeButton, count, draw, frame, h, link, nodes, of, patch */
/* global moreCases, quickButton, readList, table, time, words */
/* exported addConcern, attention, CERTIFICATES, countCases, isDown, isUp, LIST_MAX, oldest, openLink, quoted, retryButton */

const LIST_MAX = 100;
const COUNT_MS = 15_000;

/**
 * Kinds of cases. `load` returns the cases as `{key, what, why, since, actions}`; `none` is shown if there are none.
 */
const concerns = [
  { name: "Cluster", none: "All nodes are up, and all shards take writes.", load: clusterCases },
  { name: "Failing jobs", none: "No job fails.", load: jobCases },
  { name: "Dead letters", none: "Nothing was given up.", load: letterCases },
];
const OWN = concerns.length;
let openCases = 0;

/**
 * An app adds its own cases before those of the node. `claims(work)` is true for the jobs and dead letters that are
 * among its cases, so that they are not shown twice.
 */
function addConcern(concern) {
  concerns.splice(-OWN, 0, concern);
}

const isUnclaimed = (work) => !concerns.some((concern) => concern.claims?.(work));

const attention = {
  path: "attention", group: "", name: "Needs attention", every_ms: COUNT_MS, isLive: true, badge: () => openCases,
  icon: "M8 2a4 4 0 0 0-4 4v2.6L2.8 11h10.4L12 8.6V6a4 4 0 0 0-4-4ZM6.6 13.2a1.6 1.6 0 0 0 2.8 0",
  load: async () => {
    // Without a quorum, each list would wait for its timeout. Together they would take all of the browser's connections.
    const cluster = await attempt(clusterCases());
    const skipped = cluster.value?.some((one) => one.lacksQuorum) && { error: new Error("It cannot be read while a shard takes no writes.") };
    const found = await Promise.all(concerns.map((concern) => (concern.load === clusterCases ? cluster : skipped || attempt(concern.load()))));
    openCases = found.reduce((sum, { value }) => sum + (value?.length ?? 0), 0);
    return found;
  },
  show: (found) => {
    const fine = concerns.filter((_, at) => found[at].value?.length === 0);
    const failed = concerns.map(({ name }, at) => ({ name, error: found[at].error })).filter(({ error }) => error);
    return [
      concerns.map((concern, at) => found[at].value?.length > 0 && showConcern(concern, found[at].value)),
      failed.length > 0 && card("Not checked", table("Lists that could not be read", failed, ({ name }) => name,
        [["What", ({ name }) => name], ["Why", ({ error }) => h("span", { class: "bad" }, error.message), "wide"]])),
      fine.length > 0 && card(fine.length === concerns.length ? "Nothing to do" : "In order",
        h("ul", { class: "stack tight" }, fine.map((concern) => h("li", {}, h("span", { class: "good" }, "✓ "), concern.none)))),
    ];
  },
};

function showConcern({ name }, cases) {
  return card(name, table(name, cases, (one) => one.key, [
    ["What", (one) => one.what], ["Why", (one) => one.why, "wide"], ["Since", (one) => time(one.since), "short"],
    ["Action", (one) => h("div", { class: "actions" }, one.actions), "end"],
  ]));
}
addPage(attention);

/** Keeps the number up to date while other pages are open. */
async function countCases() {
  if (frame.page !== attention && !document.hidden && !of("page").hidden) {
    await attention.load().then(draw, () => {});
  }
  setTimeout(countCases, COUNT_MS);
}

async function clusterCases() {
  const [node, members, violations, replicas] = await Promise.all([
    call("GET /admin/v1/status"), call("GET /admin/v1/members"), call("GET /admin/v1/violations"), call("GET /admin/v1/replicas")]);
  patch(of("notices"), nodes((node.notices ?? []).map((notice) => h("p", { class: "notice warn" }, quoted(notice)))));
  const since = (ms) => new Date(Date.now() - ms).toISOString();
  const shard = (lack, why) => ({ key: `${why} ${lack.shard}`, what: `Shard ${lack.shard}`, why, since: since(lack.for_ms), actions: openLink("cluster") });
  const hasQuorum = (lack) => !node.shards_without_quorum.some((other) => other.shard === lack.shard);
  const held = ({ since, complete }) => ({ key: "hold", what: complete ? "The cluster is held" : "The cluster is held in part", since, actions: [],
    why: "It refuses writes, and runs no timers or jobs. End the hold with “quorate hold --off”." });
  return [
    ...(node.hold ? [held(node.hold)] : []),
    ...(node.disk_full ? [{ key: "disk", what: `Node ${node.name}`, why: "Its disk is full, so it takes no writes.", since: null, actions: openLink("cluster") }] : []),
    ...(node.unaccepted_settings ?? []).map(({ key, detail, blocks }) => ({ key: `restored ${key}`, what: `${words(blocks)} wait`, since: null, actions: [],
      why: `The setting ${key} ${quoted(detail)}. Give all nodes the old value, or keep the new one with “quorate restore --accept ${key}”.` })),
    ...backupCases(node.backups),
    ...certificateCases(node.certificates ?? []),
    ...(node.differing_settings ?? []).map((setting) => ({ key: `setting ${setting.node} ${setting.key}`, what: `Node ${setting.node}`,
      why: `Its setting ${setting.key} differs from the cluster’s, so it serves nothing that depends on it.`, since: null, actions: openLink("cluster") })),
    ...node.cut_links.map(({ between, via }) => ({
      key: `link ${between.join(" ")}`, what: `Link between ${between.join(" and ")}`,
      why: `It is cut, and ${via} relays the requests. Repair the network.`, since: null, actions: openLink("cluster") })),
    ...members.data.filter((member) => isDown(member, node)).map((member) => (
      { key: member.name, what: `Node ${member.name}`, why: "It does not answer. Start it again, or remove it permanently.", since: null, actions: openLink("cluster") })),
    ...node.shards_without_quorum.map((lack) => ({ ...shard(lack, "It takes no writes, because most of its replicas are missing."), lacksQuorum: true })),
    ...node.shards_under_replicated.filter(hasQuorum).map((lack) => shard(lack, "It misses a replica.")),
    ...replicas.data.filter(isWrong).map(replicaCase),
    ...violations.data.map((found) => ({
      key: `${found.invariant} ${found.shard} ${found.found_at}`, what: `Broken invariant ${found.invariant} in shard ${found.shard}`,
      why: found.detail, since: found.found_at, actions: [] })),
  ];
}

const quoted = (text) => text.replace(/`(.*?)`/g, "“$1”");

function backupCases(backups) {
  const found = (what, why, since) => [{ key: "backups", what, why, since, actions: openLink("cluster") }];
  if (backups?.failure) return found("Scheduled backups fail", `On ${backups.failure.node}: ${quoted(backups.failure.error)}`, backups.failure.since);
  if (!backups?.overdue) return [];
  return found("A scheduled backup is overdue", "No backup was completed in time. Read the log of the node that owns shard 0.", backups.last_good_at);
}

const CERTIFICATES = { links: "Certificate for links", authority: "Certificate of the authority", https: "Certificate for HTTPS" };

/** One case for all nodes with the same kind of certificate: they usually end together. */
function certificateCases(certificates) {
  const ending = certificates.filter((certificate) => certificate.state !== "valid");
  return [...new Set(ending.map((certificate) => certificate.kind))].map((kind) => {
    const all = ending.filter((certificate) => certificate.kind === kind);
    const verb = all.some((certificate) => certificate.state === "expired") ? "expired" : "ends";
    const end = new Date(oldest(all.map((certificate) => certificate.not_after))).toLocaleString([], { dateStyle: "medium", timeStyle: "short" });
    const fix = kind === "authority" ? "Change to a new certificate authority." : "Renew it, for example with “quorate init DIR --renew”.";
    return { key: `certificate ${kind}`, what: [CERTIFICATES[kind], h("small", {}, all.map((certificate) => certificate.node).join(", "))],
      why: `It ${verb} on ${end}. ${fix}`, since: null, actions: openLink("cluster") };
  });
}

const isWrong = (replica) => replica.state !== "sound";
const CATALOG = 65535;

function replicaCase({ shard, node, state, reason, barred_at: since, differs_from: others }) {
  const why = state === "barred" ? `It is barred, because ${reason}. It serves nothing until it is refilled, which needs no action.`
    : `It differs from the replica on ${others.join(" and ")}, and no majority agrees. Backups are refused. Choose with “quorate replicas” and “quorate refill”.`;
  return { key: `replica ${shard} ${node}`, what: `Replica of ${shard === CATALOG ? "the catalog" : `shard ${shard}`} on ${node}`, why, since, actions: openLink("cluster") };
}

const isUp = (member) => member.is_self || (member.gossip === "alive" && member.linked);
/** A member whose link is cut still works, because another one relays its requests. */
const isDown = (member, { cut_links: cuts }) => !isUp(member) && !cuts.some((cut) => cut.between.includes(member.name));
const openLink = (...path) => h("a", { href: link(path) }, "Open");

/** One case for all jobs of a handler: they usually fail for the same reason. */
async function jobCases() {
  const tasks = await readList("GET /admin/v1/jobs", {}, { keep: (task) => task.attempts > 0 && isUnclaimed(task), most: 1000 });
  const failing = tasks.data;
  return [...new Set(failing.map((task) => task.handler))].map((handler) => {
    const all = failing.filter((task) => task.handler === handler);
    const { last_error: why } = all[0];
    return { key: handler, what: [handler, h("small", {}, count(all.length, "job"))], why, since: oldest(all.map((task) => task.queued_at)), actions: openLink("jobs") };
  }).concat(moreCases(tasks, "jobs", link(["jobs"])));
}

const oldest = (times) => times.reduce((a, b) => (a < b ? a : b));
const subject = (key) => `${words(key.entity_type)} ${key.id}`;

async function letterCases() {
  const letters = await readList("GET /admin/v1/dead-letters", {}, { keep: isUnclaimed, most: LIST_MAX });
  return letters.data.map((letter) => ({
    key: letter.id, since: letter.given_up_at,
    what: [letter.kind === "task" ? letter.handler : `Message to ${subject(letter.to)}`, h("small", {}, `${letter.id} of ${subject(letter.entity)}`)],
    why: h("span", { title: letter.error }, letter.error.split("\n")[0]), actions: letterActions(letter) })).concat(moreCases(letters, "dead letters"));
}

function letterActions({ id, entity }) {
  const discard = (change) => ask({
    title: `Discard ${id} of ${subject(entity)}?`, subject: id, confirm: "Discard", isDanger: true,
    content: h("p", {}, "Its work will not be done. This cannot be undone."),
    // A dead letter does not change. It can only leave the list.
    seen: { id }, read: () => call("GET /admin/v1/dead-letters/{id}", { id }), factsOf: (letter) => letter.id, versionOf: null,
    act: () => change(),
  });
  return [
    retryButton(id, `${id} is being tried again.`, { label: `Try ${id} again` }),
    changeButton("Discard", { route: "POST /admin/v1/dead-letters/{id}/discard", id }, discard, { label: `Discard ${id}` }),
  ];
}

/** The button that tries the dead letter `id` again. */
const retryButton = (id, done, options) => quickButton("Try again", { route: "POST /admin/v1/dead-letters/{id}/retry", id }, done, options);
