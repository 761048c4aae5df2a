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

export const TABS = ["Graph", "Nodes", "History", "Settings", "Shards"] as const;
export const MODES = ["Throughput", "Backpressure", "Progress", "Latency", "State"] as const;
export type Mode = (typeof MODES)[number];
export const LISTS = ["Incidents and edits", "All events", "Checkpoints"] as const;
export type List = (typeof LISTS)[number];

const named = <Name>(names: readonly Name[], place: string) => names.find((name) => name === place);

export class Selection {
  /** The open tab of the console. */
  tab: (typeof TABS)[number] = "Graph";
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

  /** Move switches or open a tab, and draw that. */
  set(positions: Partial<Pick<Selection, "tab" | "mode" | "list">>): void {
    Object.assign(this, positions);
    this.changed();
  }

  /** Go to a tab, to a mode of Nodes, or to a list of History. */
  goTo(place: string): void {
    const [tab, mode, list] = [named(TABS, place), named(MODES, place), named(LISTS, place)];
    if (mode) this.set({ tab: "Nodes", mode });
    else if (list) this.set({ tab: "History", list });
    else if (tab) this.set({ tab });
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
