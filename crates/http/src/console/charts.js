// Live charts of metrics: rates of counters, and quantiles of histograms.
// Behind a load balancer, the samples come from several nodes. Each is compared only with the last one of its own node.

/* global attempt, call, draw, figure, frame, h, millis, of, svg */
/* exported addChart, chartedNodes, charts, parse, showChart, watchMetrics */

const SAMPLE_MS = 2000;
const SAMPLES_MAX = 150;
const SPAN_MS = SAMPLE_MS * SAMPLES_MAX;
// The rates of a node count for this long after its last sample.
const CURRENT_MS = 30_000;
const APP = "/v1/";
// Idle workers and consumers wait on these routes, which says nothing about the speed of a node.
const LONG_POLL = /\/lease$|^\/v1\/feed\//;

/**
 * Each chart has series. `counter(name, labels)` chooses the counters whose rate a series shows;
 * `histogram(name, labels)` the buckets from which it takes the `quantile`.
 */
const charts = [
  {
    title: "Requests per second",
    shown: figure,
    least: 1,
    series: [
      { name: "Answered", counter: (name, labels) => name === "quorate_http_requests_total" && isOfApp(labels) },
      { name: "Failed (5xx)", counter: (name, labels) => name === "quorate_http_requests_total" && isOfApp(labels) && labels.status.startsWith("5") },
      { name: "Refused (429)", counter: (name, labels) => name === "quorate_http_requests_total" && isOfApp(labels) && labels.status === "429" },
    ],
  },
  {
    title: "Latency",
    shown: millis,
    series: [0.5, 0.99].map((quantile) => ({
      name: quantile === 0.5 ? "Median" : "99th percentile",
      quantile,
      histogram: (name, labels) => name === "quorate_http_request_seconds_bucket" && isOfApp(labels) && !LONG_POLL.test(labels.route),
    })),
  },
];
const isOfApp = (labels) => labels.route.startsWith(APP);

/** An app adds its own charts before those of the node. A chart with `page` is not on the page of the cluster. */
function addChart(chart) {
  charts.unshift(chart);
}

async function watchMetrics() {
  if (!document.hidden && !of("page").hidden) {
    const { value } = await attempt(call("GET /metrics")).catch(() => ({}));
    if (value !== undefined) sample(value);
    if (frame.page?.path === "cluster") draw();
  }
  setTimeout(watchMetrics, SAMPLE_MS);
}

/** The samples of a text in the format of Prometheus, as `[name, labels, value]`. */
function parse(text) {
  const samples = [];
  for (const line of text.split("\n")) {
    const found = /^([a-zA-Z_:][\w:]*)(?:\{(.*)\})? (\S+)$/.exec(line);
    if (found === null) continue;
    const labels = Object.fromEntries([...(found[2] ?? "").matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)].map((label) => label.slice(1)));
    samples.push([found[1], labels, Number(found[3])]);
  }
  return samples;
}

/** By the name of a node: the time of its last sample, and the counts and rates of each series. */
const lastSamples = new Map();
const chartedNodes = () => [...lastSamples.keys()].sort();

function sample(text, at = Date.now()) {
  const metrics = parse(text);
  const node = /^# NODE (.+)$/m.exec(text)?.[1];
  // An older node does not say who it is.
  if (node === undefined) return;
  const before = lastSamples.get(node);
  const now = { at, counts: new Map(), rates: new Map() };
  lastSamples.set(node, now);
  for (const [name, last] of lastSamples) {
    if (last.at < at - CURRENT_MS) lastSamples.delete(name);
  }
  for (const series of charts.flatMap((chart) => chart.series)) {
    now.counts.set(series, series.counter ? new Map([[Infinity, total(metrics, series)]]) : buckets(metrics, series));
    now.rates.set(series, before === undefined ? [] : rates(before, now, series));
    const sums = ratesOfAllNodes(series);
    const value = series.counter ? (sums.get(Infinity) ?? null) : quantile(series, sums);
    series.points = [...(series.points ?? []), { at, value }].filter((point) => point.at > at - SPAN_MS);
  }
}

function ratesOfAllNodes(series) {
  const sums = new Map();
  for (const last of lastSamples.values()) {
    for (const [bound, rate] of last.rates.get(series)) sums.set(bound, (sums.get(bound) ?? 0) + rate);
  }
  return sums;
}

function total(metrics, series) {
  return metrics.reduce((sum, [name, labels, value]) => (series.counter(name, labels) ? sum + value : sum), 0);
}

/** The rate of each bucket. There are none after a restart of the node, because its counters have started again. */
function rates(before, now, series) {
  const seconds = (now.at - before.at) / 1000;
  const all = [...now.counts.get(series)].map(([bound, count]) => [bound, (count - (before.counts.get(series).get(bound) ?? 0)) / seconds]);
  return all.some(([, rate]) => rate < 0) ? [] : all;
}

function buckets(metrics, series) {
  const sums = new Map();
  for (const [name, labels, value] of metrics) {
    if (!series.histogram(name, labels)) continue;
    const bound = labels.le === "+Inf" ? Infinity : Number(labels.le);
    sums.set(bound, (sums.get(bound) ?? 0) + value);
  }
  return sums;
}

/** Linear within a bucket, like `histogram_quantile` of Prometheus. `null` without requests. */
function quantile(series, sums) {
  const counts = [...sums].sort(([a], [b]) => a - b);
  const all = counts.at(-1)?.[1] ?? 0;
  if (all <= 0) return null;
  const wanted = series.quantile * all;
  const at = counts.findIndex(([, upTo]) => upTo >= wanted);
  const [lower, below] = counts[at - 1] ?? [0, 0];
  const [upper, upTo] = counts[at];
  return upper === Infinity ? lower : lower + ((upper - lower) * (wanted - below)) / (upTo - below);
}

// ---- drawing

/** The next of 1, 2, 5, 10, … that is not smaller. */
function ceiling(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 2, 5, 10].map((step) => step * power).find((step) => step >= value * 0.999);
}

function showChart(chart) {
  const points = chart.series.map((series) => series.points ?? []);
  const end = points[0].at(-1)?.at ?? Date.now();
  const top = ceiling(Math.max(chart.least ?? 0.001, ...points.flat().map((point) => point.value ?? 0)));
  const x = (point) => ((100 * (point.at - end + SPAN_MS)) / SPAN_MS).toFixed(2);
  const y = (point) => (100 - (100 * point.value) / top).toFixed(2);
  const at = chart.cursor === undefined ? -1 : Math.min(chart.cursor, points[0].length - 1);
  const chosen = points[0].at(at);
  const line = (of, index) => lines(of).map((part) => {
    const drawn = part.map((point) => `${x(point)},${y(point)}`).join(" ");
    return [index === 0 && svg("polygon", { points: `${x(part[0])},100 ${drawn} ${x(part.at(-1))},100` }), svg("polyline", { class: `s${index}`, points: drawn })];
  });
  const legend = chart.series.map((series, index) => {
    const value = points[index].at(at)?.value ?? null;
    return h("span", { class: chart.series.length > 1 ? `series s${index}` : null }, chart.series.length > 1 ? series.name : null, h("b", {}, value === null ? "–" : chart.shown(value)));
  });
  const when = chart.cursor !== undefined && chosen ? `, ${new Date(chosen.at).toLocaleTimeString()}` : "";
  return h("figure", { class: "card chart", "data-key": chart.title },
    h("figcaption", {}, h("h2", {}, chart.title, when), h("p", { class: "legend" }, legend)),
    h("div", { class: "plot", tabindex: 0, role: "group", "aria-label": `${chart.title}. Left and right arrow keys read earlier values.`,
      onkeydown: (event) => readByKey(event, chart, points[0].length),
      onpointermove: (event) => readByPointer(event, chart, points[0], end),
      onpointerleave: () => read(chart, undefined) },
      h("span", { class: "top" }, chart.shown(top)), h("span", { class: "middle" }, chart.shown(top / 2)),
      svg("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none", "aria-hidden": "true" },
        [0, 50, 100].map((at) => svg("line", { class: "grid", x1: 0, x2: 100, y1: at, y2: at })),
        points.map(line),
        chart.cursor !== undefined && chosen && svg("line", { class: "cursor", x1: x(chosen), x2: x(chosen), y1: 0, y2: 100 }))),
    h("p", { class: "axis quiet" }, h("span", {}, "5 minutes ago"), h("span", {}, "now")));
}

/** Splits a series where it has no value. */
function lines(points) {
  const parts = [[]];
  for (const point of points) {
    if (point.value === null) parts.push([]);
    else parts.at(-1).push(point);
  }
  return parts.filter((part) => part.length > 0).map((part) => (part.length === 1 ? [{ ...part[0], at: part[0].at - SAMPLE_MS }, part[0]] : part));
}

function read(chart, cursor) {
  chart.cursor = cursor;
  draw();
}

function readByPointer(event, chart, points, end) {
  const { left, width } = event.currentTarget.querySelector("svg").getBoundingClientRect();
  const at = end - SPAN_MS * (1 - (event.clientX - left) / width);
  const found = points.findIndex((point) => point.at >= at - SAMPLE_MS / 2);
  if (found >= 0) read(chart, found);
}

function readByKey(event, chart, length) {
  const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
  if (event.key === "Escape") read(chart, undefined);
  if (step === undefined) return;
  event.preventDefault();
  read(chart, Math.max(0, Math.min(length - 1, (chart.cursor ?? length - 1) + step)));
}
