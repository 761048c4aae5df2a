// The rows of the tab Nodes. That of a node opens into its ports, or the edges that lead to it, and its server.

import type { Mode } from "../parts/selection.js";
import { endOf } from "../run/findings.js";
import { nodeOf } from "../run/port_names.js";
import type { Store } from "../run/store.js";

/** Its figures are those of its ports or edges together. A node has those by which it gets items. */
export interface Row {
  kind: "node" | "port" | "edge" | "server";
  /** As in a Status. The row of a server has that of its node. */
  name: string;
  node: number;
  ports: number[];
  edges: number[];
}

export function nodeRows(store: Store): Row[] {
  const { nodes, edges } = store.topology;
  return nodes.map(({ name, role }, node) => ({
    kind: "node",
    name,
    node,
    ports: store.portsOf(node, role === "source" ? "out" : "in"),
    edges: [...edges.keys()].filter((edge) => nodeOf(edges[edge].target) === name),
  }));
}

export function rowsUnder(store: Store, { name, node, edges }: Row, mode: Mode): Row[] {
  const blank = { name, node, ports: [], edges: [] };
  const ofEdge = (edge: number): Row => {
    const { source, target } = store.topology.edges[edge];
    return { ...blank, kind: "edge", name: `${source} -> ${target}`, edges: [edge] };
  };
  const ofPorts = store.portsOfNode[node]
    .map((port): Row => ({ ...blank, kind: "port", name: store.ports[port].label, ports: [port] }))
    .filter((row) => store.isConnected(row.name) || store.total(row.ports) > 0);
  const rows = mode === "Backpressure" && edges.length ? edges.map(ofEdge) : ofPorts;
  return endOf(store.summary, name) ? [...rows, { ...blank, kind: "server" }] : rows;
}
