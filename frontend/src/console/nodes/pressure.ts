// The tab Backpressure: what is on each edge, how long others wait for its receiver, and the bottleneck.

import { barCell, Table } from "../../shared/table.js";
import { linkCell } from "../parts/cells.js";
import { h, type Part, setAttribute } from "../parts/dom.js";
import { percent } from "../parts/format.js";
import { linkWriter, naming, portWords } from "../parts/names.js";
import type { Selection } from "../parts/selection.js";
import { band, OK_UP_TO } from "../parts/tones.js";
import { isAlarming } from "../run/findings.js";
import { nodeOf, nodesOfEdge } from "../run/port_names.js";
import type { Store } from "../run/store.js";

export function pressurePanel(store: Store, selection: Selection): Part {
  const { edges } = store.topology;
  const note = h("p", { class: "sw-sentence" });
  const write = linkWriter(store, selection);
  const ends = (edge: number) => [edges[edge].source, edges[edge].target];
  const filled = (edge: number) => (store.last?.queued[edge] ?? 0) / store.capacity(edge);
  const blocked = (edge: number) => store.share("waited", edge);
  const isSlow = (edge: number) => ends(edge).join(" -> ") === store.summary.slow_edge;
  const dropped = (edge: number) => store.last?.dropped[edge] || null;
  const table = new Table<number>({
    label: "Backpressure",
    note,
    onSelect: (edge) => selection.toggle({ kind: "edge", name: ends(edge).join(" -> ") }),
    selected: (edge) =>
      selection.is("edge", ends(edge).join(" -> ")) ||
      ends(edge).some((port) => selection.is("port", port) || selection.is("node", nodeOf(port))),
    columns: [
      {
        title: "From",
        least: 150,
        value: (edge) => edges[edge].source,
        cell: linkCell(store, selection, (edge) => portWords(edges[edge].source)),
      },
      {
        title: "To",
        least: 150,
        value: (edge) => edges[edge].target,
        cell: linkCell(store, selection, (edge) => portWords(edges[edge].target)),
      },
      {
        title: "Waiting",
        hint: "items in the channel now",
        numeric: true,
        width: 64,
        value: (edge) => store.last?.queued[edge],
      },
      { title: "Capacity", numeric: true, width: 68, value: (edge) => store.capacity(edge) },
      { title: "Filled", numeric: true, width: 64, value: filled, cell: barCell(filled) },
      {
        title: "Blocked",
        hint: "share of the last seconds in which the edge was full, or sources waited for its receiver",
        numeric: true,
        width: 104,
        value: blocked,
        text: (edge) => `${percent(blocked(edge))} ${band(blocked(edge))}`,
        trouble: (edge) => isSlow(edge) && isAlarming(store.summary, null, "slow node", "slow exchange"),
      },
      { title: "Peak", numeric: true, width: 68, value: (edge) => store.last?.peak[edge] },
      { title: "Dropped", numeric: true, width: 68, value: dropped, trouble: (edge) => dropped(edge) !== null },
    ],
  });
  const update = () => {
    table.update([...edges.keys()]);
    const { slowest, slow_edge } = store.summary;
    const said = bottleneckIn(store);
    write(note, naming(said, [slowest, ...nodesOfEdge(slow_edge ?? "")]));
    setAttribute(note, "title", said);
  };
  return { element: table.element, update };
}

function bottleneckIn(store: Store): string {
  const { bottleneck, slow_edge: slow, state } = store.summary;
  if (store.over) return "The run has ended.";
  if (!bottleneck) return state === "paused" ? "The run is paused." : "All nodes keep up with their input.";
  const edge = store.topology.edges.findIndex(({ source, target }) => `${source} -> ${target}` === slow);
  // Without this, an edge that is blocked and almost empty looks like a mistake.
  const isBlocked = edge >= 0 && store.share("waited", edge) > OK_UP_TO;
  const queued = store.last?.queued[edge] ?? 0;
  const isPaced = isBlocked && queued < store.capacity(edge);
  const paced = isPaced ? " Sources wait for it, and bring in only what it can soon finish." : "";
  return `${bottleneck.replaceAll(" -> ", " → ")}.${paced}`;
}
