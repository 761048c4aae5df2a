// What is chosen in one view: a node, port or edge, and the positions of its switches.

import type { Topology } from "../run/messages.js";
import { nodeOf } from "../run/port_names.js";

/** Names are as in a Status: "parse", "parse.out", "parse.out -> delays.in". */
export interface Selected {
  kind: "node" | "port" | "edge";
  name: string;
  /** The tab at which the drawer opens. */
  tab?: string;
}

export const MODES = ["Throughput", "Backpressure", "Progress", "Latency", "State"] as const;
export type Mode = (typeof MODES)[number];
export const LISTS = ["Incidents and edits", "All events", "Checkpoints"] as const;
export type List = (typeof LISTS)[number];

export class Selection {
  /** What the graph and the columns of Nodes show. */
  mode: Mode = "Throughput";
  /** What History lists. */
  list: List = "Incidents and edits";
  current: Selected | null = null;
  /** Whether it was chosen by a link, which may move the page. A row or a card stays under the pointer. */
  isLink = false;

  constructor(
    private readonly topology: Topology,
    private readonly changed: () => void = () => {},
  ) {}

  /** The name of the chosen node, of the node of the chosen port, or of the sender of the chosen edge. */
  get node(): string | null {
    if (!this.current) return null;
    const { kind, name } = this.current;
    return kind === "node" ? name : nodeOf(name.split(" -> ")[0]);
  }

  select(next: Selected | null, isLink = true): void {
    this.isLink = isLink;
    this.current = next;
    this.changed();
  }

  /** Choose it, or nothing if it is chosen already. A number is the index of a node. */
  toggle(what: Selected | number): void {
    const next: Selected = typeof what === "number" ? { kind: "node", name: this.topology.nodes[what].name } : what;
    this.select(this.is(next.kind, next.name) ? null : next, false);
  }

  is(kind: Selected["kind"], name: string): boolean {
    return this.current?.kind === kind && this.current.name === name;
  }

  /** Whether the node with this index, or one of its ports, is chosen. */
  has(node: number): boolean {
    return this.current?.kind !== "edge" && this.node === this.topology.nodes[node].name;
  }
}
