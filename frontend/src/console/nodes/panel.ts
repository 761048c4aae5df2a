// The tab Nodes: how much each node gets and passes on, how long it works, and how much it remembers.

import { barCell, type Cell, Table } from "../../shared/table.js";
import { linkCell, pictured } from "../parts/cells.js";
import { h, type Part, setAttribute, setText } from "../parts/dom.js";
import { apart, bytes, elapsed, percent, rate, shortCount } from "../parts/format.js";
import type { Selection } from "../parts/selection.js";
import { rateCell, sparkline } from "../parts/sparkline.js";
import { signal, stateText } from "../run/figures.js";
import { isAlarming } from "../run/findings.js";
import { speedText } from "../run/speed.js";
import type { Store } from "../run/store.js";

export function nodesPanel(store: Store, selection: Selection): Part {
  const { nodes } = store.topology;
  const inputs = nodes.map(({ role }, node) => store.portsOf(node, role === "source" ? "out" : "in"));
  const busy = (node: number) => store.share("busy", node);
  const passed = (node: number) => {
    const judged = signal(store, "passed", node);
    if (judged >= 0 || nodes[node].role !== "step") return judged;
    return store.total(store.mainPorts[node]) / store.total(inputs[node]);
  };
  const found =
    (...causes: string[]) =>
    (node: number) =>
      isAlarming(store.summary, nodes[node].name, ...causes);
  const makeName = linkCell<number>(store, selection, (node) => ({ node: nodes[node].name }));
  const table = new Table<number>({
    label: "Nodes",
    onSelect: (node) => selection.toggle(node),
    selected: (node) => selection.has(node),
    columns: [
      {
        title: "Node",
        least: 146,
        value: (node) => nodes[node].name,
        text: (node) => `${nodes[node].name} ${nodes[node].kind}`,
        cell: () => nameCell(store, makeName()),
      },
      {
        title: "In",
        hint: "the rate at which it gets items, or a source reads them; after the end, their number",
        numeric: true,
        width: 70,
        value: (node) => (store.over ? store.total(inputs[node]) : store.speed(inputs[node]).rate),
        text: (node) => (store.over ? shortCount(store.total(inputs[node])) : speedText(store.speed(inputs[node]))),
      },
      {
        title: "Last 2 min",
        numeric: true,
        width: 76,
        value: (node) => store.pace(inputs[node]),
        cell: rateCell(store, (node) => inputs[node]),
      },
      {
        title: "Passed on",
        hint: "the share that a filter has lately passed or a join matched; of other steps, items out for each item in",
        numeric: true,
        width: 72,
        value: passed,
        text: (node) => shareText(passed(node)),
        trouble: found("refused items", "no matches", "collapsed yield", "changed share"),
      },
      {
        title: "Busy",
        hint: "the share of its slots, or of the time, that it uses",
        numeric: true,
        width: 94,
        value: busy,
        cell: pictured((node) => percent(busy(node)), barCell(busy)),
        trouble: found("slow node"),
      },
      {
        title: "Call, p50 / p99",
        hint: "how long its work on an item took in the last minute: the median and the 99th percentile",
        numeric: true,
        width: 108,
        value: (node) => signal(store, "callP99", node),
        text: (node) => callText(store, node),
      },
      {
        title: "State",
        hint: "what it remembers, the estimated size, and its last two minutes; ↗ means steady growth",
        numeric: true,
        width: 196,
        value: (node) => signal(store, "bytes", node),
        cell: () => stateCell(store),
        trouble: found("growing state", "near limit"),
      },
    ],
  });
  return { element: table.element, update: () => table.update([...nodes.keys()]) };
}

function shareText(share: number): string {
  if (!Number.isFinite(share)) return "–";
  return share >= 1.05 ? `× ${rate(share)}` : percent(share);
}

/** Such as "31 / 610 ms" or "80 ms / 2 s". */
function callText(store: Store, node: number): string {
  if (Number.isNaN(signal(store, "callP99", node))) return "–";
  const median = elapsed(signal(store, "callMedian", node));
  const p99 = elapsed(signal(store, "callP99", node));
  const [figure, unit] = apart(median);
  return `${unit === apart(p99)[1] ? figure : median} / ${p99}`;
}

function nameCell({ topology: { nodes } }: Store, name: Cell<number>): Cell<number> {
  const kind = h("span", { class: "sw-node-kind" });
  const update = (node: number) => {
    name.update(node);
    setText(kind, nodes[node].kind);
  };
  return { element: h("span", {}, name.element, " ", kind), update };
}

function stateCell(store: Store): Cell<number> {
  const words = h("span", { class: "sw-short" });
  const spark = sparkline(store, "state");
  const element = h("span", { class: "sw-pictured" }, words, spark.element);
  const update = (node: number) => {
    const text = stateText(store, node);
    const growth = signal(store, "growth", node);
    setText(words, growth > 0 ? `${text} ↗` : text || "–");
    setAttribute(element, "title", growth > 0 ? `${text}; it grows by about ${bytes(growth)} an hour` : text);
    spark.show(({ signals }) => signals.bytes[node], String(node));
  };
  return { element, update };
}
