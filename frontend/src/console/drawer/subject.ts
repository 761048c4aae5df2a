// What the drawer shows for a chosen node, port or edge.

import type { Selected } from "../parts/selection.js";
import type { Topology } from "../run/messages.js";
import { nodeOf } from "../run/port_names.js";

export type Shape = Pick<Topology, "nodes" | "edges">;

export interface Subject extends Selected {
  /** The index of the node; for an edge, of its sender. */
  node: number;
  /** The index of the edge; -1 for a node or a port. */
  edge: number;
  /** The connected ports whose items can be shown, the most telling first. */
  ports: string[];
  /** The node itself, and those whose refused items it receives. */
  refusers: string[];
  /** Whether its items are those that a node has refused. */
  hasRefusals: boolean;
}

const isError = (port: string) => port.endsWith(".error");
const isSide = (port: string) => isError(port) || port.endsWith(".late");

export function subjectOf({ nodes, edges }: Shape, { kind, name }: Selected): Subject {
  const port = name.split(" -> ")[0];
  const owner = kind === "node" ? name : nodeOf(port);
  const node = nodes.findIndex((each) => each.name === owner);
  const all = kind === "node" ? [...nodes[node].outs, ...nodes[node].ins].map((each) => `${owner}.${each}`) : [port];
  const ports = all.filter((each) => edges.some(({ source, target }) => each === source || each === target));
  const senders = edges.filter(({ source, target }) => isError(source) && all.includes(target));
  return {
    kind,
    name,
    node,
    edge: edges.findIndex(({ source, target }) => `${source} -> ${target}` === name),
    ports: ports.toSorted((a, b) => Number(isSide(a)) - Number(isSide(b))),
    refusers: [...new Set([owner, ...senders.map(({ source }) => nodeOf(source))])],
    hasRefusals: (kind !== "node" && isError(port)) || senders.length > 0,
  };
}
