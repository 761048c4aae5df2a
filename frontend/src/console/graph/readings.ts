// What cards and wires show in each mode but Throughput, which is the work of flow.ts. No mode moves a card.

import { bottleneckIn, heldBy } from "../nodes/sentences.js";
import { bareTime, bytes, elapsed, isDate, percent } from "../parts/format.js";
import type { Words } from "../parts/names.js";
import type { Mode } from "../parts/selection.js";
import { OK_UP_TO, workOf } from "../parts/tones.js";
import { filledOf, growthText, keysText, lagOf, signal } from "../run/figures.js";
import { sum } from "../run/frames.js";
import type { Store } from "../run/store.js";

export interface Reading {
  /** A folded card shows its node of the highest rank. NaN if the node has nothing to show. */
  rank(store: Store, node: number): number;
  /** The figure of a card, and what follows it if there is room. `all` are the nodes of the card. */
  texts(store: Store, node: number, all: number[]): [figure: string, detail: string];
  /** How heavy an edge is drawn, from 0 to 1. */
  weight(store: Store, edge: number, sender: number): number;
  /** Whether wires say how full they are, and not how many items wait. */
  showsFill?: boolean;
  caption(store: Store): Words;
}

const isSink = (store: Store, node: number) => store.topology.nodes[node].role === "sink";

export const READINGS: Partial<Record<Mode, Reading>> = {
  Backpressure: {
    rank: (store, node) => store.share("busy", node) + store.share("blocked", node) / 2,
    texts(store, node) {
      const state = store.node(node);
      const blocked = state.blocked >= 0.01 ? `${percent(state.blocked)} blocked` : "";
      return state.blocked > Math.max(OK_UP_TO, state.busy) ? [blocked, workOf(state)] : [workOf(state), blocked];
    },
    weight: (store, edge) => Math.max(filledOf(store, edge), store.share("waited", edge)),
    showsFill: true,
    caption: bottleneckIn,
  },
  Progress: {
    rank: lagOf,
    texts(store, node) {
      const frontier = store.last?.frontiers[node] ?? NaN;
      const time = bareTime(frontier);
      const lag = lagOf(store, node);
      return [isDate(frontier) ? time.slice(11) : time, lag > 0 && lag < Infinity ? `−${elapsed(lag)}` : ""];
    },
    weight: (store, _, sender) => lagOf(store, sender) / ((store.last?.newest ?? NaN) - (store.last?.frontier ?? NaN)),
    caption: heldBy,
  },
  Latency: {
    rank: (store, node) => signal(store, isSink(store, node) ? "sinkP99" : "callP99", node),
    texts(store, node) {
      const p99 = elapsed(this.rank(store, node));
      return [p99, isSink(store, node) ? "end to end" : `p50 ${elapsed(signal(store, "callMedian", node))}`];
    },
    weight: (store, _, sender) => signal(store, "callP99", sender) / (store.last?.signals.p99 ?? NaN),
    caption: () => "The p99 of the last minute: of a step its calls, and of a sink the whole way from the source.",
  },
  State: {
    rank: (store, node) => signal(store, "bytes", node),
    texts(store, node, all) {
      const [size, growth] = (["bytes", "growth"] as const).map((name) =>
        sum(all.map((each) => signal(store, name, each) || 0)),
      );
      return [bytes(size), growth > 0 ? growthText(growth) : keysText(store, node)];
    },
    weight: () => 0,
    caption: () => "The estimated size of what each node remembers. ↗ means steady growth.",
  },
};
