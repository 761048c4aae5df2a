// Decode the last part of a frame, which jupyter/frame_signals.py makes. What is not known is NaN.

import type { GraphNode } from "./messages.js";

const OF_RUN = ["median", "p99", "memory", "used", "limit", "secondsLeft"] as const;
const OF_NODE = ["callMedian", "callP99", "keys", "bytes", "growth", "passed"] as const;
const OF_SINK = ["sinkMedian", "sinkP99", "age", "ageGrowth"] as const;

/** These have a number for each node. */
export type NodeSignal = (typeof OF_NODE | typeof OF_SINK)[number];

export type Signals = Record<(typeof OF_RUN)[number], number> & Record<NodeSignal, number[]>;

export function signalCount(nodes: GraphNode[]): number {
  return OF_RUN.length + OF_NODE.length * nodes.length + OF_SINK.length * sinksOf(nodes).length;
}

export function decodeSignals(nodes: GraphNode[], read: (place: number) => number): Signals {
  const signals = {} as Signals;
  let at = 0;
  for (const name of OF_RUN) signals[name] = read(at++);
  for (const name of [...OF_NODE, ...OF_SINK]) signals[name] = nodes.map(() => NaN);
  for (const node of nodes.keys()) for (const name of OF_NODE) signals[name][node] = read(at++);
  for (const node of sinksOf(nodes)) for (const name of OF_SINK) signals[name][node] = read(at++);
  return signals;
}

function sinksOf(nodes: GraphNode[]): number[] {
  return nodes.flatMap(({ role }, node) => (role === "sink" ? [node] : []));
}
