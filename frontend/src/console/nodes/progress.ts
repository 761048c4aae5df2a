// The tab Progress: the frontier of each node, how far it is behind, and which node and split hold it back.

import { barCell, Table } from "../../shared/table.js";
import { linkCell } from "../parts/cells.js";
import { h, type Part, setAttribute, setVisible } from "../parts/dom.js";
import { capital, duration, eventTime } from "../parts/format.js";
import { linkWriter, naming, plain, type Words } from "../parts/names.js";
import type { Selection } from "../parts/selection.js";
import { ageAt } from "../run/figures.js";
import type { Store } from "../run/store.js";

export function progressPanel(store: Store, selection: Selection): Part {
  const { nodes } = store.topology;
  const rows = [...nodes.keys()];
  const note = h("p", { class: "sw-sentence" });
  const frontier = (node: number) => store.last?.frontiers[node] ?? NaN;
  const lag = (node: number) => Math.max(0, (store.last?.newest ?? NaN) - frontier(node));
  const holds = (node: number) => isBehind(store) && store.summary.holder === nodes[node].name;
  const why = h("p", { class: "sw-split-note" });
  const write = linkWriter(store, selection);
  let most = 0;
  const table = new Table<number>({
    label: "Progress",
    note,
    onSelect: (node) => selection.toggle(node),
    selected: (node) => selection.has(node),
    columns: [
      {
        title: "Node",
        least: 150,
        value: (node) => nodes[node].name,
        cell: linkCell(store, selection, (node) => ({ node: nodes[node].name })),
      },
      {
        title: "Frontier",
        hint: "event time up to which this node has seen everything",
        numeric: true,
        width: 176,
        value: frontier,
        text: (node) => eventTime(frontier(node)),
      },
      {
        title: "Data age",
        hint: "of a sink: how far its frontier is behind the clock",
        numeric: true,
        width: 100,
        value: (node) => ageAt(store, node),
        text: (node) => duration(ageAt(store, node)),
      },
      {
        title: "Behind",
        hint: "behind the newest item",
        numeric: true,
        width: 100,
        value: lag,
        text: (node) => duration(lag(node)),
      },
      {
        title: "Compared",
        hint: "with the node that is furthest behind",
        numeric: true,
        width: 76,
        value: lag,
        cell: barCell((node) => lag(node) / most),
      },
      { title: "Holds it back", width: 100, value: (node) => (holds(node) ? "yes" : null) },
      {
        title: "Kept",
        hint: "items received and not yet finished: open windows, work in flight",
        numeric: true,
        width: 70,
        value: (node) => store.last?.held[node] || null,
      },
    ],
  });
  const update = () => {
    most = Math.max(0, ...rows.map(lag).filter(Number.isFinite));
    table.update(rows);
    const { standstill, split } = store.summary;
    const said =
      standstill && !standstill.split ? naming(`${standstill.sentence}.`, [standstill.source]) : heldBy(store);
    write(note, said);
    setAttribute(note, "title", plain(said));
    write(why, split ? naming(`${capital(split.sentence)}.`, [split.source]) : "");
    setVisible(why, Boolean(split));
  };
  // Below the table, so that its rows stay where they are when the sentence changes.
  return { element: h("div", {}, table.element, why), update };
}

function isBehind({ last, over }: Store): boolean {
  return !over && last !== null && last.newest > last.frontier;
}

function heldBy(store: Store): Words {
  const { frontier = NaN, newest = NaN } = store.last ?? {};
  if (Number.isNaN(frontier))
    return Number.isNaN(newest) ? "These items have no event time." : "No sink has a frontier yet.";
  const complete = `Complete up to ${eventTime(frontier)}`;
  if (!isBehind(store)) return `${complete}.`;
  const { holder } = store.summary;
  const held = holder ? ["; ", { node: holder }, " holds it back"] : [];
  return [`${complete}, ${duration(newest - frontier)} behind the newest item`, ...held, "."];
}
