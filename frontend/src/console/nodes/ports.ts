// The tab Ports: the rate of each port now and over the last two minutes, and its total.

import { type Column, Table } from "../../shared/table.js";
import { linkCell } from "../parts/cells.js";
import type { Part } from "../parts/dom.js";
import type { Selection } from "../parts/selection.js";
import { rateCell } from "../parts/sparkline.js";
import { speedText } from "../run/speed.js";
import type { Store } from "../run/store.js";

export function portsPanel(store: Store, selection: Selection): Part {
  const { ports } = store;
  const nodeAt = (port: number) => store.topology.nodes[ports[port].node].name;
  const items = (port: number) => store.last?.items[port] ?? 0;
  // The numbers of a node stand in the row of its first port.
  const refused = (column: "errors" | "late", outlet: string): Omit<Column<number>, "title"> => {
    const value = (port: number) => {
      const { node } = ports[port];
      if (store.portsOfNode[node][0] !== port) return null;
      return store.last?.[column][node] || null;
    };
    return {
      numeric: true,
      width: 80,
      value,
      trouble: (port) => value(port) !== null && !store.isConnected(`${nodeAt(port)}.${outlet}`),
    };
  };
  const table = new Table<number>({
    label: "Ports",
    onSelect: (port) => selection.toggle({ kind: "port", name: ports[port].label }),
    selected: (port) => selection.is("node", nodeAt(port)) || selection.is("port", ports[port].label),
    columns: [
      { title: "Node", value: nodeAt, cell: linkCell(store, selection, (port) => ({ node: nodeAt(port) })) },
      {
        title: "Port",
        width: 90,
        value: (port) => ports[port].name,
        text: (port) => (ports[port].way === "in" ? `→ ${ports[port].name}` : `${ports[port].name} →`),
      },
      {
        title: "Rate",
        numeric: true,
        width: 86,
        value: (port) => store.speed([port]).rate,
        text: (port) => (store.over ? "–" : speedText(store.speed([port]))),
      },
      { title: "Items", numeric: true, width: 110, value: items },
      {
        title: "Last 2 min",
        numeric: true,
        value: (port) => store.pace([port]),
        cell: rateCell(store, (port) => [port]),
      },
      { title: "Errors", hint: "items this node refused", ...refused("errors", "error") },
      { title: "Late", hint: "items that arrived behind the frontier", ...refused("late", "late") },
    ],
  });
  // A port without an edge is shown once it has sent something.
  const update = () =>
    table.update([...ports.keys()].filter((port) => items(port) > 0 || store.isConnected(ports[port].label)));
  return { element: table.element, update };
}
