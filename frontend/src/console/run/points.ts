// The main figures of a run over time: from its record, and beyond that from the moments that the page has.

import { oldestAge, stateBytes } from "./figures.js";
import { sum } from "./frames.js";
import type { TimelineAnswer } from "./messages.js";
import { growth, lastOf, type Moment, SMOOTH } from "./moments.js";
import type { Store } from "./store.js";

const MEANS = ["rate", "delivered", "errors"] as const;
const HIGHEST = [
  ...(["peak_rate", "peak_errors", "backlog", "latency", "median_latency", "age", "lag", "memory", "state"] as const),
];
export type Figure = (typeof MEANS)[number] | (typeof HIGHEST)[number];
/** The `seconds` before the wall time `at`, as `Point` in recording/points.py. What is not known is NaN. */
export type Point = Record<Figure | "at" | "peak_at" | "seconds", number>;

export function pointsIn({ points }: TimelineAnswer): Point[] {
  const columns = Object.entries(points);
  return points.at
    .map((_, i) => Object.fromEntries(columns.map(([name, all]) => [name, all[i] < 0 ? NaN : all[i]])) as Point)
    .sort((a, b) => a.at - b.at);
}

const ownPoints = new WeakMap<Moment, Point>();

/** Oldest first. */
export function pointsOf(store: Store): Point[] {
  const { recordedPoints, timeline } = store;
  const [from, to] = [recordedPoints[0]?.at ?? Infinity, recordedPoints.at(-1)?.at ?? Infinity];
  const own = timeline.seconds.flatMap((moment, i, all) => {
    if (moment.run !== all[i - 1]?.run || (moment.clock >= from && moment.clock <= to)) return [];
    const point = ownPoints.get(moment) ?? pointAt(store, i);
    ownPoints.set(moment, point);
    return point;
  });
  const all = [...own.filter(({ at }) => at < from), ...recordedPoints, ...own.filter(({ at }) => at > to)];
  const last = all.at(-1);
  const idle = store.now() - (last?.at ?? NaN);
  // The kernel sends no frames while nothing happens.
  if (last && idle > SMOOTH && !store.ended && !store.unheard())
    all.push({ ...last, at: store.now(), seconds: idle, ...STILL });
  return all;
}

const STILL = { rate: 0, delivered: 0, errors: 0, peak_rate: 0, peak_errors: 0, age: NaN };

function pointAt(store: Store, index: number): Point {
  const { seconds } = store.timeline;
  const moment = seconds[index];
  const { nodes, host } = store.topology;
  const isSmooth = host === "cluster";
  const rateOf = (read: (each: Moment) => number) =>
    growth(lastOf(seconds, isSmooth ? SMOOTH : 0, index), read, isSmooth);
  const sinks = store.mainPorts.filter((_, node) => nodes[node].role === "sink").flat();
  const [rate, delivered] = [store.inflow, sinks].map((ports) =>
    rateOf(({ items }) => sum(ports.map((port) => items[port]))),
  );
  const errors = rateOf((each) => sum(each.errors));
  const backlogs = moment.backlog.filter((each, node) => each >= 0 && nodes[node].role === "source");
  return {
    ...{ at: moment.clock, peak_at: moment.clock, seconds: moment.uptime - seconds[index - 1].uptime },
    ...{ rate, delivered, errors, peak_rate: rate, peak_errors: errors },
    backlog: backlogs.length ? sum(backlogs) : NaN,
    latency: moment.signals.p99,
    median_latency: moment.signals.median,
    age: oldestAge(moment),
    lag: Math.max(0, moment.newest - moment.frontier),
    memory: moment.signals.memory,
    state: stateBytes(moment),
  };
}

/**
 * At most about `count` points of equal length between two times, with means of the rates and the highest of the rest.
 * Their figures are NaN where no run was up. Their borders are round, so a line does not shimmer as time moves on.
 */
export function evenly(points: Point[], from: number, to: number, count: number): Point[] {
  const width = 2 ** Math.max(0, Math.ceil(Math.log2((to - from) / count)));
  const first = Math.floor(from / width);
  const bins = Array.from({ length: Math.ceil(to / width) - first }, (_, i) => ({
    ...UNKNOWN,
    at: Math.min(to, (first + i + 1) * width),
  }));
  for (const point of points) {
    const begins = point.at - point.seconds;
    const last = Math.min(bins.length, Math.ceil(point.at / width) - first);
    for (let i = Math.max(0, Math.floor(begins / width) - first); i < last; i += 1) {
      const bin = bins[i];
      const seconds = Math.min(point.at, (first + i + 1) * width) - Math.max(begins, (first + i) * width);
      if (!(seconds > 0)) continue;
      for (const name of MEANS)
        bin[name] = ((bin[name] || 0) * bin.seconds + point[name] * seconds) / (bin.seconds + seconds);
      bin.seconds += seconds;
      // A long point has had its peak in only one of the bins that it covers.
      const hasPeak = Math.ceil(point.peak_at / width) - first - 1 === i;
      const high = hasPeak ? point : { ...point, peak_rate: point.rate };
      if (!(bin.peak_rate >= high.peak_rate)) bin.peak_at = hasPeak ? point.peak_at : bin.at;
      for (const name of HIGHEST) if (high[name] >= 0 && !(bin[name] >= high[name])) bin[name] = high[name];
    }
  }
  return bins;
}

const UNKNOWN = {
  ...Object.fromEntries([...MEANS, ...HIGHEST, "peak_at"].map((name) => [name, NaN])),
  seconds: 0,
} as Point;
