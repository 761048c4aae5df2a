// The tab Servers: for each source and sink its server, how far it is behind, and the weakest guarantee on its paths.

import { Table } from "../../shared/table.js";
import { linkCell } from "../parts/cells.js";
import { h, type Part } from "../parts/dom.js";
import { counted, duration } from "../parts/format.js";
import type { Selection } from "../parts/selection.js";
import { endOf, isAlarming } from "../run/findings.js";
import type { Store } from "../run/store.js";

function reachText(store: Store, node: string): string | null {
  const end = endOf(store.summary, node);
  if (!end?.server || store.over) return null;
  if (end.reachable === null) return "not yet known";
  return end.reachable ? "reachable" : "away";
}

/** Return for how many seconds the oldest item of a source has waited outside; NaN if that is not known. */
export function secondsBehind({ summary: { behind = {} } }: Store, node: string): number {
  return Object.hasOwn(behind, node) ? behind[node] : NaN;
}

/** Return the same facts as a row of the tab, as one line; "" if the node has no row. */
export function endText(store: Store, index: number): string {
  const { name } = store.topology.nodes[index];
  const end = endOf(store.summary, name);
  if (!end) return "";
  const items = store.last?.backlog[index] ?? NaN;
  const seconds = secondsBehind(store, name);
  return [
    end.server && [end.server, reachText(store, name)].filter(Boolean).join(": "),
    items > 0 && `${counted(items, "item")} outside`,
    seconds > 0 && `${duration(seconds)} behind`,
    end.why ? `${end.guarantee}, because ${end.why}` : end.guarantee,
  ]
    .filter(Boolean)
    .join(" · ");
}

export function serversPanel(store: Store, selection: Selection): Part {
  const { nodes } = store.topology;
  const end = (node: number) => endOf(store.summary, nodes[node].name);
  const behind = (node: number) => secondsBehind(store, nodes[node].name);
  const table = new Table<number>({
    label: "Servers",
    note: h("p", { class: "sw-sentence" }, "A guarantee says how often an item takes effect in spite of a crash."),
    onSelect: (node) => selection.toggle(node),
    selected: (node) => selection.has(node),
    columns: [
      {
        title: "Node",
        width: 116,
        value: (node) => nodes[node].name,
        cell: linkCell(store, selection, (node) => ({ node: nodes[node].name })),
      },
      { title: "Server", width: 180, value: (node) => end(node)?.server },
      {
        title: "State",
        hint: "a sink knows this as of its last write",
        width: 100,
        value: (node) => reachText(store, nodes[node].name),
        trouble: (node) => isAlarming(store.summary, nodes[node].name, "server away"),
      },
      {
        title: "Backlog",
        hint: "items that wait outside",
        numeric: true,
        width: 90,
        value: (node) => store.last?.backlog[node],
      },
      {
        title: "Behind",
        hint: "for how long the oldest of them has waited",
        numeric: true,
        width: 90,
        value: behind,
        text: (node) => duration(behind(node)),
      },
      {
        title: "Guarantee",
        hint: "the weakest on the paths to this node",
        width: 116,
        value: (node) => end(node)?.guarantee,
      },
      { title: "Because", value: (node) => end(node)?.why || null },
    ],
  });
  return { element: table.element, update: () => table.update([...nodes.keys()].filter(end)) };
}
