// The tab Charts: throughput, latency, data age, memory and event time over the last ten minutes, or over a record.

import "./history.css";
import { figureChart, MOST_LINES, rateChart } from "../../shared/chart.js";
import { button, h, type Part, setLongText, setText, setVisible } from "../parts/dom.js";
import { bareTime, bytes, duration, elapsed, percent } from "../parts/format.js";
import { linkWriter } from "../parts/names.js";
import type { Selection } from "../parts/selection.js";
import { oldestAge, stateBytes } from "../run/figures.js";
import { SECONDS_KEPT } from "../run/moments.js";
import type { Store } from "../run/store.js";

export function chartsPanel(store: Store, selection: Selection): Part {
  const throughput = throughputChart(store, selection);
  const ofRun = chartsOfRun(store);
  const grid = h("div", { class: "sw-timed" }, ...ofRun.map((each) => each.element));
  let ofNode: Part[] = [];
  let chosen: string | null = null;
  return {
    element: h("div", { class: "sw-charts" }, throughput.element, grid),
    update() {
      if (chosen !== selection.node) {
        chosen = selection.node;
        for (const each of ofNode) each.close?.();
        ofNode = chosen === null ? [] : chartsOfNode(store, chosen);
        grid.replaceChildren(...[...ofNode, ...ofRun].map((each) => each.element));
      }
      for (const each of [throughput, ...ofNode, ...ofRun]) each.update();
    },
    close() {
      for (const each of [throughput, ...ofNode, ...ofRun]) each.close?.();
    },
  };
}

/** A chart under its label. It is hidden while no moment has one of its figures. */
function titled(...[store, lines, options]: Parameters<typeof figureChart>): Part {
  const chart = figureChart(store, lines, options);
  const element = h("div", { hidden: true }, h("h3", { class: "sw-short" }, options.label), chart.element);
  const isKnown = () =>
    Object.values(lines).some((read) => store.timeline.seconds.some((moment) => !Number.isNaN(read(moment))));
  const update = () => {
    if (element.hidden) setVisible(element, isKnown());
    chart.update();
  };
  return { element, update, close: chart.close };
}

function chartsOfRun(store: Store): Part[] {
  const times = { format: duration, timed: true, axisWidth: 84 };
  return [
    titled(
      store,
      { p99: ({ signals }) => signals.p99, median: ({ signals }) => signals.median },
      { label: "Latency of the slowest sink", format: elapsed, timed: true },
    ),
    titled(store, { "oldest sink": oldestAge }, { label: "Data age, behind the clock", ...times }),
    titled(
      store,
      { [store.live.shards ? "largest process" : "process"]: ({ signals }) => signals.memory },
      { label: "Memory", format: bytes },
    ),
    titled(store, { "all nodes": stateBytes }, { label: "State", format: bytes }),
    titled(
      store,
      { frontier: (moment) => moment.frontier, "newest item": (moment) => moment.newest },
      { label: "Event time (dates in UTC)", format: bareTime, timed: true, fromZero: false, axisWidth: 130 },
    ),
    titled(
      store,
      { lag: (moment) => Math.max(0, moment.newest - moment.frontier) },
      { label: "Lag behind the newest item", ...times },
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

/** A line for each node that matches the filter. Without a filter: all sources, all sinks and the chosen node. */
function throughputChart(store: Store, selection: Selection): Part {
  const nodes = store.topology.nodes.map(({ name, role }, node) => ({ name, role, ports: store.mainPorts[node] }));
  const ends = ["source", "sink"].map((role) => ({
    name: `all ${role}s`,
    ports: nodes.flatMap((node) => (node.role === role ? node.ports : [])),
  }));
  const filter = h("input", {
    type: "search",
    class: "sw-input",
    placeholder: "Names of nodes",
    "aria-label": "Filter Charts",
    oninput: () => update(),
  });
  const note = h("p", { class: "sw-sentence" });
  const place = h("div");
  const span = button("", "span", () => {
    store.span = store.span === SECONDS_KEPT ? Infinity : SECONDS_KEPT;
    store.goTo(store.moment);
  });
  const write = linkWriter(store, selection);
  const lineOf = ({ name, ports }: (typeof nodes)[number]) => ({ name: { node: name }, ports });
  let chart: Required<Part> | undefined;
  let shown = "";
  const show = (lines: Parameters<typeof rateChart>[1]) => {
    if (shown === JSON.stringify(lines)) return; // a link in the legend keeps the focus, and the chart its zoom
    shown = JSON.stringify(lines);
    chart?.close();
    chart = rateChart(store, lines, 170, write);
    place.replaceChildren(chart.element);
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
      const lines = found.length ? found.map(lineOf) : [...ends, ...chosen.map(lineOf)];
      setLongText(note, filterNote(found.length, words.length > 0));
      show(lines.slice(0, MOST_LINES));
    }
    setText(span, store.span === SECONDS_KEPT ? "Whole record" : "Last ten minutes");
    setVisible(span, store.recorded !== null);
    chart?.update();
  };
  return {
    element: h(
      "div",
      {},
      h("div", { class: "sw-table-tools" }, filter, span, note),
      h("h3", {}, "Items a second"),
      place,
    ),
    update,
    close: () => chart?.close(),
  };
}

function filterNote(found: number, isFiltered: boolean): string {
  if (found > MOST_LINES) return `The first ${MOST_LINES} of ${found} nodes are drawn.`;
  if (isFiltered && !found) return "No node has such a name.";
  return "Drag over a chart to zoom in.";
}
