// The rate of a stream over a span that fits it: a second for a fast one, and its last arrivals for a slow one.
// An arrival is a moment that has more items than the moment before.

import { about, inSpan } from "../parts/format.js";
import { growth, type Moment } from "./moments.js";

export const FAST = 10; // items a second
const FEW = 8; // items
const STEADY = 3; // arrivals in a row
const MOST_ARRIVALS = 11;
/** A stream has stopped when it is quiet for so many of its longest recent gaps. */
const GAPS = 3;
/** A stream whose gaps are not known has stopped after so many seconds. */
const PATIENCE = 300;

export interface Speed {
  /** Items a second. It is 0 if the stream has stopped or not begun, and NaN if too few items were seen. */
  rate: number;
  /** Seconds since the last item; NaN if none was seen. */
  quiet: number;
}

/** `present` is the rate of the last second, and `now` an uptime. */
export function speedOf(moments: Moment[], items: (moment: Moment) => number, present: number, now: number): Speed {
  if (!moments.length || !items(moments[moments.length - 1])) return { rate: 0, quiet: NaN };
  const places = lastArrivals(moments, items);
  const arrivals = places.map((place) => moments[place]);
  const quiet = now - (arrivals.at(-1)?.uptime ?? NaN);
  if (arrivals.length < 2) {
    const hasStopped = now - (arrivals[0] ?? moments[0]).uptime > PATIENCE;
    return { rate: hasStopped || present >= FAST ? present : NaN, quiet };
  }
  const isSteady = places.slice(-STEADY).every((place, i, newest) => place === newest[0] + i);
  if (isSteady && growth(arrivals.slice(-STEADY), items, false) >= FAST) return { rate: present, quiet };
  const longestGap = Math.max(...arrivals.slice(1).map(({ uptime }, i) => uptime - arrivals[i].uptime));
  return { rate: quiet > GAPS * longestGap ? 0 : growth(arrivals, items, false), quiet };
}

/**
 * The rate at the last of some moments of a thinned record. They are too far apart to show a stream's gaps.
 * So it is that of the shortest span in which the stream has brought several items, or usually would.
 */
export function thinnedSpeed(moments: Moment[], items: (moment: Moment) => number): Speed {
  const usual = growth(moments, items, false);
  const last = moments[moments.length - 1];
  const from = moments.findLastIndex(
    (each) => Math.max(usual * (last.uptime - each.uptime), items(last) - items(each)) >= FEW,
  );
  return { rate: growth(moments.slice(Math.max(0, from)), items, false), quiet: NaN };
}

/** Their indexes, oldest first. */
function lastArrivals(moments: Moment[], items: (moment: Moment) => number): number[] {
  const atFirst = items(moments[0]);
  const places: number[] = [];
  for (let i = moments.length - 1; i > 0 && places.length < MOST_ARRIVALS; i -= 1) {
    const then = items(moments[i]);
    if (then === atFirst) break;
    if (then > items(moments[i - 1])) places.unshift(i);
  }
  return places;
}

/** Such as "82/s" or "15/min". Without a rate it says when the last item came. */
export function speedText({ rate, quiet }: Speed): string {
  if (!Number.isNaN(rate)) return inSpan(rate).join("/");
  return Number.isNaN(quiet) ? "–" : `${about(quiet)} ago`;
}
