// Decode the frames that jupyter/frames.py makes: little-endian numbers, in the order of the names in the topology.

import type { Topology } from "./messages.js";

const STATES = ["idle", "busy", "blocked", "ended", "failed"];
const HEAD = 5;

export interface Port {
  node: number;
  way: "in" | "out";
  name: string;
  label: string;
}

type OfNodes = "frontiers" | "errors" | "late" | "held" | "lost" | "backlog" | "total" | "states" | "busy" | "blocked";
type OfEdges = "queued" | "capacity" | "peak" | "dropped" | "waits" | "waited";
/** "items" has a number for each port. "progress" has: done, total, whether that is estimated, seconds left. */
export type Column = OfNodes | OfEdges | "items" | "progress";

export interface Frame extends Record<Column, Float64Array> {
  wall: number;
  uptime: number;
  loopLag: number;
  frontier: number;
  newest: number;
}

export function portsOf(topology: Topology): Port[] {
  return topology.nodes.flatMap((node, index) => {
    const port = (way: Port["way"]) => (name: string) => ({ node: index, way, name, label: `${node.name}.${name}` });
    return [...node.ins.map(port("in")), ...node.outs.map(port("out"))];
  });
}

export class Decoder {
  readonly bytes: number;
  /** Where the numbers of each column are in a frame. */
  private readonly places = new Map<Column, number[]>();

  constructor({ nodes, edges }: Topology) {
    let at = HEAD;
    const next = (times: number, ...names: Column[]) => {
      for (const name of names) if (!this.places.has(name)) this.places.set(name, []);
      for (let i = 0; i < times; i += 1) for (const name of names) this.places.get(name)?.push(at++);
    };
    for (const { ins, outs } of nodes) {
      next(1, "frontiers", "errors", "late");
      next(ins.length + outs.length, "items");
      next(1, "held", "lost", "backlog", "total");
    }
    next(edges.length, "queued", "capacity", "peak", "dropped", "waits");
    next(nodes.length, "states", "busy", "blocked");
    next(edges.length, "waited");
    next(4, "progress");
    this.bytes = 8 * at;
  }

  all(view: DataView): Frame[] {
    return Array.from({ length: Math.floor(view.byteLength / this.bytes) }, (_, i) => this.one(view, i * this.bytes));
  }

  one(view: DataView, offset = 0): Frame {
    const read = (place: number) => view.getFloat64(offset + 8 * place, true);
    const frame = { wall: read(0), uptime: read(1), loopLag: read(2), frontier: read(3), newest: read(4) } as Frame;
    const numbers = new Float64Array(this.bytes / 8);
    let at = 0;
    for (const [name, places] of this.places) {
      frame[name] = numbers.subarray(at, at + places.length);
      for (const place of places) numbers[at++] = read(place);
    }
    return frame;
  }
}

export function stateName(code: number): string {
  return STATES[code] ?? "idle";
}

export function sum(numbers: Iterable<number> = []): number {
  let all = 0;
  for (const number of numbers) all += number;
  return all;
}
