// The moments of the last ten minutes and of earlier runs, and rates between them.
// Times are compared by uptime, because the wall clock may be changed during a run.

import type { Frame } from "./frames.js";
import type { RunEvent, Summary } from "./messages.js";

export const SECONDS_KEPT = 600;
/** Seconds over which the numbers of a cluster are smoothed, because its workers report in bursts. */
export const SMOOTH = 5;
const ABOUT_A_SECOND = 0.9;

export interface Moment extends Frame {
  /** Its run, counted from the oldest that is kept. Counters begin at 0 in each. */
  run: number;
  /** Its uptime, plus those of the runs before. */
  at: number;
  /** Like `wall`, but it never goes back. */
  clock: number;
  summary: Summary;
  events: RunEvent[];
}

export class Timeline {
  /** All moments of the last seconds. */
  recent: Moment[] = [];
  /** At most one moment a second. */
  seconds: Moment[] = [];
  /** For each earlier run, the index of its last moment in `seconds`. */
  ends: number[] = [];
  private ahead = -Infinity;
  private before = 0;

  /** Of the present run it keeps `span` seconds. */
  constructor(private readonly span = SECONDS_KEPT) {}

  /** End a run, and keep its moments. Those that are added from now on are of the next. */
  restart(): void {
    this.keepLast();
    this.ends.push(this.seconds.length - 1);
    this.recent = [];
    this.before = (this.seconds.at(-1)?.at ?? 0) + 1;
  }

  /** Have the newest moment among the seconds, but not just after another, where one batch would look like a high rate. */
  keepLast(): void {
    const last = this.recent.at(-1);
    const kept = this.seconds.at(-1);
    if (!last || last === kept) return;
    if (kept?.run === last.run && last.uptime - kept.uptime < ABOUT_A_SECOND) this.seconds.pop();
    this.seconds.push(last);
  }

  add(frame: Frame, summary: Summary, events: RunEvent[]): void {
    const { recent, seconds } = this;
    const last = recent.at(-1);
    const isSameTime = frame.uptime === last?.uptime && frame.wall === last.wall;
    if (isSameTime && summary === last.summary) return; // a remote run has not answered again
    this.ahead = Math.max(this.ahead, frame.wall - frame.uptime);
    const run = this.ends.length;
    const at = this.before + frame.uptime;
    if (!last) this.ahead = Math.max(frame.wall, (seconds.at(-1)?.clock ?? -Infinity) + 0.01) - frame.uptime;
    const moment = Object.assign(frame, { run, at, clock: this.ahead + frame.uptime, summary, events });
    if (last && frame.uptime <= last.uptime) recent.pop();
    recent.push(moment);
    while (recent.length > 2 && recent[0].uptime < frame.uptime - SMOOTH) recent.shift();
    const keptAt = seconds.at(-1)?.at ?? -Infinity;
    if (last && at - keptAt < ABOUT_A_SECOND) return;
    seconds.push(moment);
    const first = (this.ends.at(-1) ?? -1) + 1;
    while (seconds.length > first + 2 && seconds[first + 1].at <= at - this.span) seconds.splice(first, 1);
  }

  /** The moments up to this `at`; at least the oldest, and with a second one of its run if it is older than that. */
  until(at: number): Moment[] {
    const least = at < this.seconds[0]?.at && this.seconds[1]?.run === this.seconds[0].run ? 2 : 1;
    return this.seconds.filter((moment, i) => i < least || moment.at <= at);
  }
}

/** The moments of the `seconds` before the one at index `end`; at least two if there are two. All are of its run. */
export function lastOf(moments: Moment[], seconds: number, end = moments.length - 1): Moment[] {
  const belongs = (i: number) => i >= 0 && moments[i].run === moments[end].run;
  let first = belongs(end - 1) ? end - 1 : Math.max(0, end);
  while (belongs(first - 1) && moments[first - 1].at >= moments[end].at - seconds) first -= 1;
  return moments.slice(first, end + 1);
}

/** The moments of the last `seconds` in which a run was up, also those of earlier runs. */
export function acrossRuns(moments: Moment[], seconds: number): Moment[] {
  const from = (moments.at(-1)?.at ?? 0) - seconds;
  const first = moments.findIndex(({ at }) => at >= from);
  return moments.slice(Math.max(0, Math.min(first, moments.length - lastOf(moments, 0).length)));
}

/**
 * How much a counter grows in a second. A counter that falls, as when a shard starts again, adds nothing.
 * With `smooth` the ends count least, so that it hardly matters whether a burst is just inside or just outside.
 */
export function growth(moments: Moment[], read: (moment: Moment) => number, smooth: boolean): number {
  let grown = 0;
  let seconds = 0;
  for (let i = 1; i < moments.length; i += 1) {
    const weight = smooth ? i * (moments.length - i) : 1;
    grown += weight * Math.max(0, read(moments[i]) - read(moments[i - 1]));
    seconds += weight * (moments[i].uptime - moments[i - 1].uptime);
  }
  return seconds > 0 ? grown / seconds : 0;
}

const EVENTS_KEPT = 200;

/** Put new events before known ones. Repetitions become one entry, in the place of the newest. */
export function withEvents(known: RunEvent[], events: RunEvent[] = []): RunEvent[] {
  if (!events.length) return known;
  const keyOf = ({ at, event, message }: RunEvent) => `${at} ${event} ${message}`;
  const keys = new Set(known.map(keyOf));
  const entries = new Map<unknown, RunEvent>();
  for (const event of [...events.filter((each) => !keys.has(keyOf(each))), ...known]) {
    const same = event.kind ?? event;
    const newer = entries.get(same);
    if (!newer) entries.set(same, event);
    else if (event.node) entries.set(same, { ...newer, times: newer.times + event.times });
  }
  return [...entries.values()].slice(0, EVENTS_KEPT);
}
