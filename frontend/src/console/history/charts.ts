// The charts of History. Those of the whole run cover the timeline's span, and those of nodes the moments that the page has.

import { figureChart, MOST_LINES, pointChart, rateChart } from "../../shared/chart.js";
import { h, type Part, setLongText, setVisible } from "../parts/dom.js";
import { bareTime, bytes, duration, elapsed, percent, rate, shortCount } from "../parts/format.js";
import { linkWriter } from "../parts/names.js";
import type { Selection } from "../parts/selection.js";
import { type Figure, pointsOf } from "../run/points.js";
import type { Store } from "../run/store.js";

export function chartsPanel(store: Store, selection: Selection): Part {
  const throughput = throughputChart(store, selection);
  const ofRun = chartsOfRun(store);
  const grid = h("div", { class: "sw-timed" }, ...ofRun.map((each) => each.element));
  let ofNode: Part[] = [];
  let chosen: string | null = null;
  return {
    element: h("div", { class: "sw-charts" }, grid, throughput.element),
    update() {
      if (chosen !== selection.node) {
        chosen = selection.node;
        for (const each of ofNode) each.close?.();
        ofNode = chosen === null ? [] : chartsOfNode(store, chosen);
        grid.replaceChildren(...[...ofRun, ...ofNode].map((each) => each.element));
      }
      for (const each of [throughput, ...ofNode, ...ofRun]) each.update();
    },
    close() {
      for (const each of [throughput, ...ofNode, ...ofRun]) each.close?.();
    },
  };
}

/** A chart under its label. It is hidden until one of its figures is known. */
function under(label: string, chart: Required<Part>, isKnown: () => boolean): Part {
  const element = h("div", { hidden: true }, h("h3", { class: "sw-short" }, label), chart.element);
  const update = () => {
    if (element.hidden) setVisible(element, isKnown());
    chart.update();
  };
  return { element, update, close: chart.close };
}

function titled(...[store, lines, options]: Parameters<typeof figureChart>): Part {
  const isKnown = () => Object.values(lines).some((read) => store.seconds.some((each) => !Number.isNaN(read(each))));
  return under(options.label, figureChart(store, lines, options), isKnown);
}

function chartsOfRun(store: Store): Part[] {
  let known = { second: NaN, points: pointsOf(store) };
  const points = () => {
    const second = (store.timeline.seconds.at(-1)?.clock ?? 0) + store.recordedPoints.length;
    if (second !== known.second) known = { second, points: pointsOf(store) };
    return known.points;
  };
  const chart = (label: string, lines: Record<string, Figure>, format: (n: number) => string, timed = false) => {
    const isKnown = () => Object.values(lines).some((name) => points().some((point) => point[name] >= 0));
    return under(label, pointChart(store, lines, { label, format, timed }), isKnown);
  };
  return [
    chart("Items a second", { "all sources": "rate", "all sinks": "delivered" }, rate),
    chart("Errors a second", { "all nodes": "errors" }, rate),
    chart("Backlog", { "all sources": "backlog" }, shortCount),
    chart("Latency of the slowest sink", { p99: "latency", median: "median_latency" }, elapsed, true),
    chart("Data age, behind the clock", { "oldest sink": "age" }, duration, true),
    chart("Lag behind the newest item", { lag: "lag" }, duration, true),
    chart("Memory", { [store.live.shards ? "largest process" : "process"]: "memory" }, bytes),
    chart("State", { "all nodes": "state" }, bytes),
    titled(
      store,
      { frontier: (moment) => moment.frontier, "newest item": (moment) => moment.newest },
      { label: "Event time (dates in UTC)", format: bareTime, timed: true, fromZero: false, axisWidth: 130 },
    ),
  ];
}

function chartsOfNode(store: Store, name: string): Part[] {
  const node = store.topology.nodes.findIndex((each) => each.name === name);
  return [
    titled(
      store,
      { p99: ({ signals }) => signals.callP99[node], median: ({ signals }) => signals.callMedian[node] },
      { label: `Calls of ${name}`, format: elapsed },
    ),
    titled(store, { state: ({ signals }) => signals.bytes[node] }, { label: `State of ${name}`, format: bytes }),
    titled(store, { share: ({ signals }) => signals.passed[node] }, { label: `Passed on by ${name}`, format: percent }),
  ];
}

/** A line for each node that matches the filter. Without a filter: the chosen node. */
function throughputChart(store: Store, selection: Selection): Part {
  const nodes = store.topology.nodes.map(({ name, role }, node) => ({ name, role, ports: store.mainPorts[node] }));
  const filter = h("input", {
    type: "search",
    class: "sw-input",
    placeholder: "Names of nodes",
    "aria-label": "Nodes to draw",
    oninput: () => update(),
  });
  const note = h("p", { class: "sw-sentence" });
  const place = h("div");
  const write = linkWriter(store, selection);
  const lineOf = ({ name, ports }: (typeof nodes)[number]) => ({ name: { node: name }, ports });
  let chart: Required<Part> | undefined;
  let shown = "";
  const show = (lines: Parameters<typeof rateChart>[1]) => {
    if (shown === JSON.stringify(lines)) return; // a link in the legend keeps the focus, and the chart its zoom
    shown = JSON.stringify(lines);
    chart?.close();
    chart = lines.length ? rateChart(store, lines, 170, write) : undefined;
    place.replaceChildren(chart?.element ?? "");
  };
  let drawn = "";
  const update = () => {
    const wanted = JSON.stringify([filter.value, selection.node]);
    if (wanted !== drawn) {
      drawn = wanted;
      const words = filter.value
        .toLowerCase()
        .split(/[\s,]+/)
        .filter(Boolean);
      const found = nodes.filter(({ name }) => words.some((word) => name.toLowerCase().includes(word)));
      const chosen = nodes.filter(({ name }) => name === selection.node);
      const lines = (found.length ? found : chosen).map(lineOf);
      setLongText(note, filterNote(found.length, words.length > 0));
      show(lines.slice(0, MOST_LINES));
    }
    chart?.update();
  };
  return {
    element: h(
      "div",
      {},
      h("h3", {}, "Items a second, by node"),
      h("div", { class: "sw-table-tools" }, filter, note),
      place,
    ),
    update,
    close: () => chart?.close(),
  };
}

function filterNote(found: number, isFiltered: boolean): string {
  if (found > MOST_LINES) return `The first ${MOST_LINES} of ${found} nodes are drawn.`;
  if (isFiltered && !found) return "No node has such a name.";
  return "Type names, or choose a node. Drag over a chart to zoom in.";
}
