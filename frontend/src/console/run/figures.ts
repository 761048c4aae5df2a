// The signals of the moment that is shown, as several parts of the console say them.

import { bytes, percent, shortCount } from "../parts/format.js";
import { type Frame, sum } from "./frames.js";
import { growth, lastOf, type Moment, SECONDS_KEPT } from "./moments.js";
import type { NodeSignal } from "./signals.js";
import { FAST, type Speed, speedOf } from "./speed.js";
import type { Store } from "./store.js";

/** Seconds over which two fast streams are compared. In one second, a batch on its way would change the share. */
const STEADY_SHARE = 10;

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

/** Such as "1,900 rows"; "" for a node without state. */
export function keysText(store: Store, node: number): string {
  const { name } = store.topology.nodes[node];
  const { units = {} } = store.summary;
  const keys = signal(store, "keys", node);
  const unit = Object.hasOwn(units, name) ? units[name] : "key";
  return keys >= 0 ? `${shortCount(keys)} ${unit}${keys === 1 ? "" : "s"}` : "";
}

/** Such as "1,900 rows · 1 MB"; "" for a node without state. */
export function stateText(store: Store, node: number): string {
  const size = signal(store, "bytes", node);
  return [keysText(store, node), size > 0 && bytes(size)].filter(Boolean).join(" · ");
}

export function growthText(bytesAnHour: number): string {
  return `↗ ${bytes(bytesAnHour)}/h`;
}

/** How far the frontier of a node is behind the newest item. */
export function lagOf({ last }: Store, node: number): number {
  return last ? Math.max(0, last.newest - last.frontiers[node]) : NaN;
}

/** The name of the node that holds the frontier back, while that is behind. */
export function holderOf({ last, over, summary }: Store): string | null {
  return !over && last && last.newest > last.frontier ? (summary.holder ?? null) : null;
}

export function filledOf(store: Store, edge: number): number {
  return (store.last?.queued[edge] ?? 0) / store.capacity(edge);
}

/** How fast these nodes refuse items, or find them late. */
export function errorSpeed(store: Store, counter: "errors" | "late", nodes: number[]): Speed {
  const { last, seconds, recent } = store;
  const read = (moment: Moment) => nodes.reduce((all, node) => all + moment[counter][node], 0);
  if (!last || store.over || !read(last)) return { rate: 0, quiet: NaN };
  if (store.isThinned) return { rate: growth(lastOf(seconds, STEADY_SHARE), read, false), quiet: NaN };
  return speedOf(lastOf(seconds, SECONDS_KEPT), read, growth(recent, read, false), last.uptime + store.idle());
}

/**
 * The share that a filter lately passes or a join matches; of other steps, the items out for each item in.
 * NaN while no items come. Of a run that has stopped, it is the share in all.
 */
export function passedOn(store: Store, node: number): number {
  const judged = signal(store, "passed", node);
  if (store.topology.nodes[node].role !== "step") return NaN;
  const ends = [store.portsOf(node, "in"), store.mainPorts[node]];
  if (store.summary.state === "stopped")
    return judged >= 0 ? judged : store.total(ends[1]) / (store.total(ends[0]) || NaN);
  const [got, sent] = ends.map((ports) => store.speed(ports).rate);
  if (got === 0 && !store.over) return NaN;
  // The run judges by the last 200 items, which may be hours old.
  if (judged >= 0) return sent === 0 && !store.over && ends[1].length ? 0 : judged;
  if (!(sent >= FAST && got >= FAST)) return sent / got;
  const lately = lastOf(store.seconds, STEADY_SHARE);
  const [ins, outs] = ends.map((ports) => growth(lately, ({ items }) => sum(ports.map((port) => items[port])), false));
  return outs / (ins || NaN);
}

/** Such as "95 % match"; "" unless the node is a join or Lookup that lately decides on items. */
export function matchText(store: Store, node: number): string {
  const { name, ins } = store.topology.nodes[node];
  const matches = (ins.length > 1 || store.summary.lookups?.includes(name)) && signal(store, "passed", node) >= 0;
  const share = matches ? passedOn(store, node) : NaN;
  return share >= 0 ? `${percent(share)} match` : "";
}
