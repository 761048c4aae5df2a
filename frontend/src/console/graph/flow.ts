// How much flows where at the moment that is shown: rates in a running graph, and totals in one that stands still.
// In the other modes, a `reading` takes the place of these.

import { count, counted, inSpan, rate, shortCount } from "../parts/format.js";
import { joined, type Words } from "../parts/names.js";
import type { Mode } from "../parts/selection.js";
import { errorSpeed } from "../run/figures.js";
import { sum } from "../run/frames.js";
import { nodeOf } from "../run/port_names.js";
import { speedText } from "../run/speed.js";
import type { Store } from "../run/store.js";
import { endsOf } from "./groups.js";
import { READINGS, type Reading } from "./readings.js";

/** How much busier an edge must be to take the mark over. Without this the mark would jump along a chain. */
const CLEARLY = 1.15;

export class Flow {
  readonly names: string[];
  /** The edge that carries most; -1 if nothing flows, or if there is a bottleneck, which matters more. */
  busiest = -1;
  /** The edge on which items wait for the bottleneck; -1 if there is none. */
  slow = -1;
  /** The two ends of that edge. */
  slowNodes: number[] = [];
  /** What the edge that carries most carries. */
  most = 0;
  /** The items of the last step by edge; null if no step is shown. */
  step: Record<string, number> | null = null;
  /** The nodes on the way of that step, each with the number of edges that lead to it. */
  way = new Map<string, number>();
  reading: Reading | undefined;
  totals = false;
  readonly ends: number[][];
  /** By edge: the index of the port that it leaves; -1 if the run tells of none. */
  readonly senders: number[];

  constructor(private readonly store: Store) {
    const { edges } = store.topology;
    const outputs = new Map(store.ports.flatMap(({ label, way }, i) => (way === "out" ? [[label, i] as const] : [])));
    this.ends = endsOf(store.topology);
    this.names = edges.map(({ source, target }) => `${source} -> ${target}`);
    this.senders = edges.map(({ source }) => outputs.get(source) ?? -1);
  }

  read(mode: Mode): void {
    const { store } = this;
    this.reading = READINGS[mode];
    this.totals = store.over || store.summary.state === "paused";
    const amounts = this.names.map((_, edge) => this.onEdge(edge));
    this.most = Math.max(0, ...amounts);
    this.slow = this.names.indexOf(store.summary.slow_edge ?? "");
    this.slowNodes = this.ends[this.slow] ?? [];
    if (this.reading || this.most === 0 || store.summary.slowest || this.slow >= 0) this.busiest = -1;
    else if (this.totals || this.most > CLEARLY * (amounts[this.busiest] ?? 0))
      this.busiest = amounts.indexOf(this.most);
    const lastStep: Flow["step"] = store.step?.flowed ?? null;
    const step = store.moment === null ? lastStep : null;
    if (step !== this.step) {
      this.step = step;
      this.way = this.wayOf(step ?? {});
    }
  }

  onEdge(edge: number): number {
    return this.senders[edge] < 0 ? 0 : this.amount([this.senders[edge]]);
  }

  /** Return how many items the step that is shown has moved along an edge. */
  stepped(edge: number): number {
    return this.step?.[this.names[edge]] ?? 0;
  }

  amount(ports: number[]): number {
    return (this.totals ? this.store.total(ports) : this.store.speed(ports).rate) || 0;
  }

  short(ports: number[]): string {
    if (!this.totals) return speedText(this.store.speed(ports));
    const total = this.store.total(ports);
    return total < 1e6 ? count(total) : rate(total);
  }

  /** Such as "73 errors/s". Without a rate, and in a graph that stands still, it is their number. */
  refusals(counter: "errors" | "late", nodes: number[]): string {
    const total = sum(nodes.map((node) => this.store.last?.[counter][node] ?? 0));
    if (!total) return "";
    const lately = this.totals ? 0 : errorSpeed(this.store, counter, nodes).rate;
    if (lately > 0) return inSpan(lately).join(` ${counter}/`);
    return `${shortCount(total)} ${counter === "late" ? "late" : "refused"}${this.totals ? "" : " in all"}`;
  }

  long(amount: number): string {
    return this.totals ? counted(amount, "item") : inSpan(amount).join(" items/");
  }

  caption(): Words {
    const { summary, topology } = this.store;
    const between = (edge: number) =>
      joined(
        this.ends[edge].map((node) => ({ node: topology.nodes[node].name })),
        " → ",
      );
    if (summary.shards?.standby) return "Only the coordinator has the numbers of the run.";
    if (this.step && !this.way.size) return "The step moved nothing.";
    if (this.step)
      return [
        "The step went through ",
        ...joined(
          [...this.way.keys()].map((node) => ({ node })),
          ", ",
        ),
      ];
    if (this.reading) return this.reading.caption(this.store);
    if (summary.slowest) return ["Bottleneck: ", { node: summary.slowest }];
    if (this.slow >= 0) return ["Bottleneck: the exchange between shards, ", ...between(this.slow)];
    if (this.busiest < 0) return this.totals ? "No item has moved." : "No items flow now.";
    const inAll = summary.state === "stopped" ? "Counts and shares are in all. " : "Counts are in all. ";
    return [
      this.totals ? inAll : "",
      "Busiest edge: ",
      ...between(this.busiest),
      `, ${this.long(this.onEdge(this.busiest))}`,
    ];
  }

  private wayOf(step: Record<string, number>): Map<string, number> {
    const { nodes, edges } = this.store.topology;
    const used = edges
      .filter((_, edge) => step[this.names[edge]])
      .map(({ source, target }) => [nodeOf(source), nodeOf(target)]);
    const way = new Map<string, number>();
    for (const { name } of nodes) {
      const ends = used.filter((pair) => pair.includes(name));
      if (ends.length) way.set(name, Math.max(...ends.map(([sender]) => (way.get(sender) ?? -1) + 1)));
    }
    return way;
  }
}
