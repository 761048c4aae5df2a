// The tab Charts: throughput, event time and lag over the last ten minutes, or over a record.

import { Chart, type ChartOptions, MOST_LINES, rateChart } from "../shared/chart.js";
import { button, h, type Part, setLongText, setText, setVisible } from "./dom.js";
import { bareTime, duration } from "./format.js";
import type { Selection } from "./selection.js";
import type { Store } from "./store.js";
import { type Moment, SECONDS_KEPT } from "./timeline.js";

export function chartsPanel(store: Store, selection: Selection): Part {
  const chart = (lines: Record<string, (moment: Moment) => number>, options: Omit<ChartOptions, "names" | "data">) => {
    const data = () => {
      const moments = store.charted();
      const begins = (i: number) => i > 0 && moments[i].run !== moments[i - 1].run; // no line joins two runs
      const values = Object.values(lines).map((read) => moments.map((moment, i) => (begins(i) ? NaN : read(moment))));
      return { moments, lines: values };
    };
    return new Chart(store, { names: Object.keys(lines), data, timed: true, ...options });
  };
  const throughput = throughputChart(store, selection);
  const frontier = chart(
    { frontier: (moment) => moment.frontier, "newest item": (moment) => moment.newest },
    { label: "Event time", format: bareTime, fromZero: false, axisWidth: 130 },
  );
  const lag = chart(
    { lag: (moment) => Math.max(0, moment.newest - moment.frontier) },
    { label: "Lag", format: duration, axisWidth: 84 },
  );
  const timed = h(
    "div",
    { class: "sw-timed" },
    h("div", {}, h("h3", {}, "Event time (dates in UTC)"), frontier.element),
    h("div", {}, h("h3", {}, "Lag behind the newest item"), lag.element),
  );
  const all: Part[] = [throughput, frontier, lag];
  return {
    element: h("div", { class: "sw-charts" }, throughput.element, timed),
    update() {
      setVisible(timed, !Number.isNaN(store.last?.newest ?? NaN));
      for (const each of all) each.update();
    },
    close() {
      for (const each of all) each.close?.();
    },
  };
}

/** A line for each node that matches the filter. Without a filter: all sources, all sinks and the chosen node. */
function throughputChart(store: Store, selection: Selection): Part {
  const nodes = store.topology.nodes.map(({ name, role }, index) => {
    const way = role === "sink" ? "in" : "out";
    const counts = (port: number) =>
      store.ports[port].way === way && !["error", "late"].includes(store.ports[port].name);
    return { name, role, ports: store.portsOfNode[index].filter(counts) };
  });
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
  let chart: Required<Part> | undefined;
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
      const lines = found.length ? found : [...ends, ...nodes.filter(({ name }) => name === selection.node)];
      setLongText(note, filterNote(found.length, words.length > 0));
      chart?.close();
      chart = rateChart(store, lines.slice(0, MOST_LINES), 150);
      place.replaceChildren(chart.element);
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
