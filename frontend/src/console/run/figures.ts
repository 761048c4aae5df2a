// The signals of the moment that is shown, as several parts of the console say them.

import { bytes, percent, shortCount } from "../parts/format.js";
import { type Frame, sum } from "./frames.js";
import type { Moment } from "./moments.js";
import type { NodeSignal } from "./signals.js";
import type { Store } from "./store.js";

export const HOST_CLOCKS = "Between workers, latency is only as exact as the clocks of their hosts agree.";

export function signal(store: Store, name: NodeSignal, node: number): number {
  return store.last?.signals[name][node] ?? NaN;
}

/** The index of the largest number; -1 if none is known. */
export function largest(numbers: number[] = []): number {
  return numbers.indexOf(Math.max(...numbers.filter(Number.isFinite)));
}

/** The data age of each node that has one. Frontiers are newer than signals, so they give it until the run has ended. */
export function agesOf({ signals, summary, frontiers, wall }: Moment): number[] {
  if (summary.ending) return signals.age;
  return signals.age.map((age, node) => (age >= 0 ? Math.max(0, wall - frontiers[node]) : NaN));
}

/** The data age of a sink. It grows while no frames come. */
export function ageAt(store: Store, node: number): number {
  return store.last ? agesOf(store.last)[node] + Math.floor(store.idle()) : NaN;
}

export function oldestAge(moment: Moment): number {
  const ages = agesOf(moment);
  return ages[largest(ages)] ?? NaN;
}

/** Of all nodes together; NaN if none has state. */
export function stateBytes({ signals }: Frame): number {
  const known = signals.bytes.filter(Number.isFinite);
  return known.length ? sum(known) : NaN;
}

/** Such as "1,900 rows · 1 MB"; "" for a node without state. */
export function stateText(store: Store, node: number): string {
  const { name } = store.topology.nodes[node];
  const { units = {} } = store.summary;
  const keys = signal(store, "keys", node);
  const size = signal(store, "bytes", node);
  const unit = Object.hasOwn(units, name) ? units[name] : "key";
  const parts = [keys >= 0 && `${shortCount(keys)} ${unit}${keys === 1 ? "" : "s"}`, size > 0 && bytes(size)];
  return parts.filter(Boolean).join(" · ");
}

/** Such as "95 % match"; "" unless the node is a join or Lookup that has decided on an item. */
export function matchText(store: Store, node: number): string {
  const { name, ins } = store.topology.nodes[node];
  const share = signal(store, "passed", node);
  const matches = ins.length > 1 || store.summary.lookups?.includes(name);
  return matches && share >= 0 ? `${percent(share)} match` : "";
}
