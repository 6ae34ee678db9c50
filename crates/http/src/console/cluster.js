// For operators: the health of the cluster, its traffic, and where the shards are.

/* global addPage, badge, call, card, CATALOG, CERTIFICATES, chartedNodes, charts, count, duration, empty, facts, h, isUp, isWrong */
/* global isDown, problem, quoted, readClusterEvents, showChart, table, time, words */

const NEWS_MAX = 10;
const TOGETHER_MS = 2000;
const GROWTH_WAIT_MS = 500;

addPage({
  path: "cluster", group: "Operations", name: "Cluster",
  icon: "M8 5.4a1.9 1.9 0 1 0 0-3.8 1.9 1.9 0 0 0 0 3.8ZM3.6 14.2a1.9 1.9 0 1 0 0-3.8 1.9 1.9 0 0 0 0 3.8ZM12.4 14.2a1.9 1.9 0 1 0 0-3.8 1.9 1.9 0 0 0 0 3.8ZM7 5.2l-2.4 5.4M9 5.2l2.4 5.4M5.6 12.3h4.8",
  isLive: true, follow: () => ({ route: "GET /admin/v1/events" }),
  load: async () => {
    const [node, members, shards, replicas, events, growth] = await Promise.all([
      call("GET /admin/v1/status"), call("GET /admin/v1/members"), call("GET /admin/v1/shards"), call("GET /admin/v1/replicas"), readClusterEvents(),
      readGrowth()]);
    // A shard still names its last owner after that has died, or has lost its quorum.
    const present = new Set(members.data.filter((member) => !isDown(member, node)).map((member) => member.node));
    const isServed = (shard) => present.has(shard.owner) && !node.shards_without_quorum.some((lack) => lack.shard === shard.shard);
    const served = shards.data.map((shard) => (isServed(shard) ? shard : { ...shard, owner: null }));
    return { node, growth, members: members.data, shards: served, wrong: replicas.data.filter(isWrong), news: inWords(events) };
  },
  head: (data) => ({ beside: [healthBadge(data), versionsBadge(data.members)] }),
  show: ({ node, growth, members, shards, wrong, news }) => [
    node.warnings.length > 0 && card("Warnings", h("div", { class: "stack tight" }, node.warnings.map((warning) => h("p", { class: "notice warn" }, quoted(warning))))),
    showSettings(node.differing_settings ?? []),
    showGrowth(node, growth),
    h("div", { class: "charts", "data-key": "charts" }, charts.filter((chart) => !chart.page).map(showChart)),
    h("div", { class: "map", "data-key": "map" }, members.map((member) => showMember(member, shards, wrong.filter((replica) => replica.node === member.name)))),
    showLegend(node, shards),
    h("div", { class: "columns", "data-key": "more" },
      card("Latest events", h("ol", { class: "news" }, news.map((item) => h("li", { "data-key": item.id }, time(item.at, true), item.text)))),
      card(`This node, ${node.name}`, facts([
        ["Phase", words(node.phase), node.phase === "ready" ? "good" : "bad"],
        ["Up for", duration(node.uptime_ms / 1000)],
        ["Disk", node.disk_full ? "Full: no writes" : "OK", node.disk_full ? "bad" : ""],
        ["Broken invariants", node.violations, node.violations > 0 ? "bad" : ""],
        ["Under-replicated shards", node.shards_under_replicated.length, node.shards_under_replicated.length > 0 ? "bad" : ""],
        ["Version", node.version],
      ]), h("p", { class: "quiet" }, `The charts show the requests that ${chartedNodes().join(", ") || "this node"} answered.`))),
    h("div", { class: "columns", "data-key": "upkeep" }, showCertificates(node.certificates ?? []), showBackups(node.backups)),
    h("details", { class: "card", "data-key": "shards" }, h("summary", {}, "All shards"), showShards(members, shards)),
  ],
});

/** The worst fact about the cluster, as this node sees it. */
function healthBadge({ node, members, shards, wrong }) {
  const unserved = shards.filter((shard) => shard.owner === null).length;
  const down = members.filter((member) => isDown(member, node)).length;
  if (unserved === shards.length) return badge("No shard takes writes", "bad");
  if (unserved > 0) return badge(`${unserved} of ${shards.length} shards ${unserved === 1 ? "takes" : "take"} no writes`, "bad");
  if (node.disk_full) return badge("This node’s disk is full", "bad");
  if (wrong.some((replica) => replica.state === "disputed")) return badge("Replicas differ", "bad");
  if (wrong.length > 0) return badge(`${count(wrong.length, "replica")} barred`, "warn");
  if (node.differing_settings?.length > 0) return badge("Settings differ", "bad");
  if (node.unaccepted_settings?.length > 0) return badge(`${words(node.unaccepted_settings[0].blocks)} wait after the restore`, "bad");
  if (node.hold) return badge("Held: no writes", "warn");
  if (down > 0) return badge(`${count(down, "node")} down, all shards served`, "warn");
  if (node.cut_links.length > 0) return badge(`${count(node.cut_links.length, "link")} cut, all shards served`, "warn");
  return node.growing_to ? badge(`Growing to ${node.growing_to} shards`, "accent") : badge("All nodes up", "good");
}

function versionsBadge(members) {
  const versions = [...new Set(members.filter(isUp).map((member) => member.app_version).filter(Boolean))].sort();
  return versions.length > 1 && [" ", badge(`App versions differ: ${versions.join(", ")}`, "warn")];
}

function showLegend(node, shards) {
  const owner = node.hold || node.disk_full ? "Owner of the shard" : "Owner of the shard: it takes the writes";
  return h("p", { class: "quiet", "data-key": "keys" },
    shards.some((shard) => shard.owner !== null) && [h("span", { class: "key owned" }), owner],
    h("span", { class: "key" }), "Copy. A shard has an owner only while most of its copies are up.");
}

function showBackups(backups) {
  if (!backups) return card("Backups", empty("They are shown when all nodes run this release."));
  const [schedule, tone] = backups.failure ? ["Failing", "bad"] : backups.overdue ? ["Overdue", "bad"] : backups.scheduled ? ["On", "good"] : ["None", "warn"];
  return card("Backups", facts([["Last good backup", backups.last_good_at ? time(backups.last_good_at) : "None"], ["Schedule", schedule, tone]]));
}

/** The first end of each kind, among all nodes. */
function showCertificates(certificates) {
  const byEnd = certificates.toSorted((a, b) => a.not_after.localeCompare(b.not_after));
  const first = Object.keys(CERTIFICATES).map((kind) => byEnd.find((certificate) => certificate.kind === kind)).filter(Boolean);
  const row = ({ kind, not_after: end, state }) => [CERTIFICATES[kind],
    `${state === "expired" ? "Expired" : "Ends"} on ${new Date(end).toLocaleDateString([], { dateStyle: "medium" })}`, { expired: "bad", ends_soon: "warn" }[state]];
  return card("Certificates", first.length === 0 ? empty("The nodes use no certificates.") : facts(first.map(row)));
}

const replicasOf = (shard) => [...new Set([...shard.replicas, ...shard.voters])];

/** All shards at fixed places, so that only what really moves is seen to move. */
function showMember(member, shards, wrong) {
  const owned = shards.filter((shard) => shard.owner === member.node).length;
  const state = member.leaving ? "Leaving" : isUp(member) ? "Up" : member.gossip === "alive" ? "No link" : "Down";
  const cell = (shard) => {
    const isOwner = shard.owner === member.node;
    const has = isOwner || replicasOf(shard).includes(member.node);
    const label = h("span", { class: "unseen" }, isOwner ? ", owner" : has ? ", copy" : ", not here");
    return h("li", { class: has ? null : "none", "data-key": shard.shard }, h("span", {}, shard.shard, !isOwner && label),
      isOwner && h("b", { class: "owned", "data-moves": `shard ${shard.shard}` }, shard.shard, label));
  };
  return h("section", { class: isUp(member) ? "card member" : "card member down", "data-key": member.name, "data-node": member.name },
    h("h3", {}, member.name, badge(state, isUp(member) ? "good" : "bad"), h("span", { class: "quiet" }, `Owns ${owned} of ${shards.length}`)),
    h("ul", { class: "shards", "aria-label": `Shards on ${member.name}` }, shards.map(cell)),
    wrong.length > 0 && h("p", {}, wrong.map(({ shard, state }) => badge(`${shard === CATALOG ? "Catalog" : `Shard ${shard}`} ${state}`, "bad"))),
    h("p", { class: "quiet" }, [member.app_version && `app ${member.app_version}`, member.http, member.zone && `zone ${member.zone}`, member.is_self && "this node"].filter(Boolean).join(" · ")));
}

function showShards(members, shards) {
  const nameOf = (node) => members.find((member) => member.node === node)?.name ?? `node ${node}`;
  // A new replica gets its data before it votes.
  const isFilling = (shard, node) => shard.voters.length > 0 && !shard.voters.includes(node);
  return table("Shards. Progress, outbox and entities are those of this node's replica.", shards, (shard) => shard.shard, [
    ["Shard", (shard) => shard.shard],
    ["Owner", (shard) => (shard.owner === null ? badge("None", "bad") : nameOf(shard.owner)), "labelled"],
    ["Replicas", (shard) => replicasOf(shard).map((node) => nameOf(node) + (isFilling(shard, node) ? " (being filled)" : "")).join(", "), "labelled"],
    ["Applied entries", (shard) => (shard.applied_index ?? 0).toLocaleString(), "number labelled"],
    ["Outbox", (shard) => shard.outbox ?? "–", "number labelled"],
    ["Active entities", (shard) => shard.active_entities ?? "–", "number labelled"],
  ]);
}

/** The latest events, newest first. Shards that one node takes over together are one entry. */
function inWords(events) {
  const news = [];
  for (const { id, at, type, data } of events.toReversed()) {
    const change = type === "leadership" ? (data.owner_name ? `${data.owner_name} took over` : "No owner was known for") : null;
    const same = change !== null && news.find((item) => item.change === change && Date.parse(item.at) - Date.parse(at) < TOGETHER_MS);
    if (same) same.shards.push(data.shard);
    else if (news.length === NEWS_MAX) break;
    else news.push({ id, at, change, shards: [data.shard], text: change === null ? sentence(type, data) : "" });
  }
  for (const item of news) {
    const shards = item.shards.toSorted((a, b) => a - b).join(", ");
    if (item.change !== null) item.text = `${item.change} ${item.shards.length === 1 ? "shard" : "shards"} ${shards}`;
  }
  return news;
}

function sentence(type, data) {
  if (type === "membership") return `Node ${data.name}: ${words(data.change).toLowerCase()}`;
  return `Fault ${data.change}: ${words(data.kind).toLowerCase()}`;
}

// ---- resharding

const growthReads = { latest: {}, pending: null };

/**
 * The latest `{value}` or `{error}` of the growth route. That route needs quorums, and the rest of the page is most
 * important without them. So the page waits only briefly, and a late answer counts at the next refresh.
 */
async function readGrowth() {
  growthReads.pending ??= call("GET /admin/v1/growth").then((value) => ({ value }), (error) => ({ error }))
    .then((latest) => Object.assign(growthReads, { latest, pending: null }));
  await Promise.race([growthReads.pending, new Promise((resolve) => setTimeout(resolve, GROWTH_WAIT_MS))]);
  return growthReads.latest;
}

function showGrowth(node, { value, error }) {
  if (value?.move) return showMove(value.shards, value.move);
  if (error && node.growing_to) return card(`Move to ${node.growing_to} shards`, problem(error));
  return value?.cancelled ? card("The last resharding was cancelled", h("p", { class: "notice warn" }, value.cancelled)) : null;
}

function showMove(from, move) {
  const copied = move.rows_copied.toLocaleString();
  const isEstimated = move.step === "copying" && move.rows_estimated > move.rows_copied;
  // The estimate is rough. Without one, and beyond it, the bar shows only that the copy goes on.
  const done = isEstimated ? move.rows_copied / move.rows_estimated : move.step === "copying" ? null : move.step === "preparing" ? 0 : 1;
  return card(`Resharding from ${from} to ${move.shards} shards`, h("div", { class: "move" },
    h("progress", { "aria-label": "Progress of the copy", value: done }),
    facts([
      ["Step", words(move.step)],
      ["Rows copied", isEstimated ? `${copied} of about ${move.rows_estimated.toLocaleString()}` : copied],
      ["Backlog", count(move.backlog, "log entry", "log entries")],
      ["Attempts to switch", move.attempts, move.attempts > 1 ? "warn" : ""],
      ["Began", time(move.began_at)],
    ]),
    move.problems.map((text) => h("p", { class: "notice warn", "data-key": text }, text))));
}

function showSettings(differing) {
  const keysOf = (name) => differing.filter((setting) => setting.node === name).map((setting) => setting.key).join(", ");
  const names = [...new Set(differing.map((setting) => setting.node))];
  return names.length > 0 && card("Settings that differ from the cluster’s", facts(names.map((name) => [name, keysOf(name), "bad"])),
    h("p", { class: "quiet" }, "A node serves nothing that depends on such a setting. Give all nodes the same value, and restart those that you change."));
}
