// A small line that shows a figure over two minutes, and marks each change of the configuration.

import "./sparkline.css";
import { sum } from "../run/frames.js";
import { marksBetween } from "../run/happenings.js";
import { lastOf, type Moment } from "../run/moments.js";
import type { Store } from "../run/store.js";
import { setAttribute, setText, svg } from "./dom.js";

// Seconds shown: the time since the start, up to two minutes.
const LEAST = 20;
const MOST = 120;
const GAP = 2.5;
/** More points than these would be a scribble, so they give way to means of `MEAN` seconds. */
const MOST_POINTS = 30;
const MEAN = 5;
const WIDTH = 120;
const HEIGHT = 22;

type Course = [uptime: number, value: number][];

export function sparkline(store: Store, label: string) {
  const line = svg("path", { class: "sw-stroke" });
  const area = svg("path", { class: "sw-area" });
  const tip = svg("title");
  const marks = svg("path", { class: "sw-spark-marks" });
  const element = svg(
    "svg",
    {
      class: "sw-spark",
      viewBox: `0 0 ${WIDTH} ${HEIGHT}`,
      preserveAspectRatio: "none",
      role: "img",
      "aria-label": `${label} over two minutes`,
    },
    tip,
    area,
    line,
    marks,
  );
  let drawn = "";
  const draw = (subject: string, course: (moments: Moment[]) => Course) => {
    const idle = Math.floor(store.idle());
    const wanted = `${store.seconds.at(-1)?.clock} ${idle} ${subject}`;
    if (wanted === drawn) return;
    drawn = wanted;
    const moments = lastOf(store.seconds, MOST);
    const { last } = store;
    // An idle run sends no frames, but its time goes on.
    if (last && idle > GAP)
      moments.push({
        ...last,
        wall: last.wall + idle,
        uptime: last.uptime + idle,
        clock: last.clock + idle,
        at: last.at + idle,
      });
    const times = moments.map(({ uptime }) => uptime);
    const measured = course(moments).filter(([, value]) => Number.isFinite(value));
    const isSmoothed = measured.length > MOST_POINTS;
    const points = isSmoothed ? meansOf(measured) : measured;
    setText(tip, isSmoothed ? `${label}, smoothed over ${MEAN} s` : "");
    const most = Math.max(1e-12, ...points.map(([, value]) => value));
    const corners = points.map(
      ([at, value]) => `${x(times, at)} ${(HEIGHT - 1.5 - (value / most) * (HEIGHT - 4)).toFixed(1)}`,
    );
    const d = points.length < 2 ? "" : `M${corners.join("L")}`;
    setAttribute(element, "data-quiet", !points.some(([, value]) => value > 0));
    setAttribute(line, "d", d);
    setAttribute(area, "d", d && `${d}V${HEIGHT}H${x(times, points[0][0])}z`);
    const clocks = moments.map(({ clock }) => clock);
    const upright = marksBetween(store, clocks[0], clocks[clocks.length - 1])
      .filter(({ kind }) => kind === "edit")
      .map(({ at }) => `M${x(clocks, at)} 0V${HEIGHT}`);
    setAttribute(marks, "d", d && upright.join(""));
  };
  return {
    element,
    showRate: (ports: number[]) => draw(String(ports), (moments) => courseOfRate(store, ports, moments)),
    /** `subject` must change when `read` is about something else. */
    show: (read: (moment: Moment, before?: Moment) => number, subject = "") =>
      draw(subject, (moments) => moments.map((moment, i) => [moment.uptime, read(moment, moments[i - 1])])),
  };
}

function courseOfRate(store: Store, ports: number[], moments: Moment[]): Course {
  return store.series(ports, moments).rates.flatMap((rate, i) => {
    const from = moments[i].uptime;
    const to = moments[i + 1].uptime;
    const times = to - from > GAP ? [from, to] : [to]; // no frames were kept: show the average of that time
    return times.map((at): Course[number] => [at, rate || 0]);
  });
}

/** One point for each `MEAN` seconds of uptime, so that old points keep their height. */
function meansOf(course: Course): Course {
  const means: Course = [];
  let values: number[] = [];
  for (const [i, [at, value]] of course.entries()) {
    values.push(value);
    const next = course[i + 1]?.[0] ?? Infinity;
    if (next > at && Math.floor(next / MEAN) === Math.floor(at / MEAN)) continue; // two points at one time are a step
    means.push([at, sum(values) / values.length]);
    values = [];
  }
  return means;
}

function x(times: number[], at: number): string {
  const now = times[times.length - 1];
  const shown = Math.min(MOST, Math.max(LEAST, now - times[0]));
  return Math.max(0, WIDTH - ((now - at) * WIDTH) / shown).toFixed(1);
}
