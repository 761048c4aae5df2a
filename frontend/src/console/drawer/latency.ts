// The section Latency of a sink: where its items spend their time, node by node.

import { figureChart } from "../../shared/chart.js";
import { barCell, Table } from "../../shared/table.js";
import { linkCell, pictured } from "../parts/cells.js";
import { h, type Part, setVisible } from "../parts/dom.js";
import { elapsed, percent } from "../parts/format.js";
import { linkWriter } from "../parts/names.js";
import type { Selection } from "../parts/selection.js";
import { HOST_CLOCKS, largest, signal } from "../run/figures.js";
import { sum } from "../run/frames.js";
import type { LatencyStep } from "../run/generated_answers.js";
import type { Link } from "../run/link.js";
import { asking } from "./asking.js";

const MEANS = "The table has the means of the last minute. Where streams meet, it follows the slowest.";
const secondsOf = ({ waited, stayed }: LatencyStep) => waited + stayed;

export function latencyPart(link: Link, sink: number, selection: Selection): Part {
  const { store } = link;
  const write = linkWriter(store, selection);
  let steps: LatencyStep[] = [];
  let refusal = "";
  const share = (step: LatencyStep) => secondsOf(step) / sum(steps.map(secondsOf));
  const time = (field: "waited" | "stayed") => ({
    numeric: true,
    width: 72,
    value: (step: LatencyStep) => step[field],
    text: (step: LatencyStep) => (step[field] ? elapsed(step[field]) : "–"),
  });
  const table = new Table<LatencyStep>({
    label: "Latency by node",
    filter: false,
    order: { column: 3, descending: true },
    visibleRows: store.topology.nodes.length,
    columns: [
      { title: "Node", value: ({ node }) => node, cell: linkCell(store, selection, ({ node }) => ({ node })) },
      { title: "Before it", hint: "on the edge to the node", ...time("waited") },
      { title: "In it", ...time("stayed") },
      {
        title: "Share",
        numeric: true,
        width: 94,
        value: share,
        cell: pictured((step) => percent(share(step)), barCell(share)),
      },
    ],
  });
  const chart = figureChart(
    store,
    { p99: ({ signals }) => signals.sinkP99[sink], median: ({ signals }) => signals.sinkMedian[sink] },
    { label: "Latency", format: elapsed, timed: true },
  );
  const said = h("p");
  const way = h("div", {}, table.element, h("p", { class: "sw-soft" }, MEANS));
  const clocks = store.live.shards && h("p", { class: "sw-soft" }, HOST_CLOCKS);
  const element = h("div", { class: "sw-latency" }, said, clocks, way, chart.element);
  const draw = () => {
    const hasWay = store.moment === null && steps.some(secondsOf); // only that of the present is known
    const p99 = signal(store, "sinkP99", sink);
    const figures = `Median ${elapsed(signal(store, "sinkMedian", sink))}, p99 ${elapsed(p99)}.`;
    const slowest = steps[largest(steps.map(secondsOf))];
    const place = hasWay && slowest.waited > slowest.stayed ? "waiting for" : "in";
    const where = hasWay
      ? [`${percent(share(slowest))} of the time is spent ${place} `, { node: slowest.node }, "."]
      : [refusal];
    write(said, p99 >= 0 ? [`${figures} `, ...where] : "No latency was measured in the last minute.");
    setVisible(way, hasWay);
    table.update(steps);
    chart.update();
  };
  const ask = asking<LatencyStep[]>(link, "latency", element, ({ found = [], reason }) => {
    steps = found;
    refusal = reason ? `Where it is spent is not known: ${reason}.` : "";
    draw();
  });
  const update = () => {
    ask({ node: store.topology.nodes[sink].name });
    draw();
  };
  return { element, update, close: chart.close };
}
