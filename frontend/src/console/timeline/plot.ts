// The drawing of the timeline. It is made again at most once a second, and for a long span far more rarely.

import { h, setAttribute, setStyle, setVisible, svg } from "../parts/dom.js";
import { clock, counted, inSpan } from "../parts/format.js";
import { type Happening, happeningsOf, marksBetween } from "../run/happenings.js";
import { evenly, type Point, pointsOf } from "../run/points.js";
import type { Store } from "../run/store.js";

const [WIDTH, HEIGHT] = [1000, 100];
const DAY = 86_400;
const BINS = 400;
const TICKS = [1, 2, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 3 * 3600, 6 * 3600, 12 * 3600, DAY];
const MOST_TICKS = 7;
/** Higher peaks are cut off, or a stream that comes in bursts would have a flat line. */
const HIGHEST_PEAK = 2.5;
/** A click goes to a peak that is so many times the mean. */
const NOTABLE_PEAK = 1.5;

export function plot(store: Store) {
  const [peaks, area, yesterday, line] = ["peaks", "area", "yesterday", "stroke"].map((name) =>
    svg("path", { class: `sw-${name}` }),
  );
  const view = { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none" };
  const [marks, ticks, cursor] = ["marks", "ticks", "cursor"].map((name) => h("div", { class: `sw-timeline-${name}` }));
  const element = h(
    "div",
    { "aria-hidden": "true" },
    marks,
    svg("svg", view, peaks, area, yesterday, line),
    ticks,
    cursor,
  );
  let bins: Point[] = [];
  let before: Point[] = [];
  let [from, to] = [0, 1];
  let legend = "";
  let drawn: unknown[] = [];
  const share = (at: number) => Math.max(0, Math.min(1, (at - from) / (to - from)));
  const percent = (at: number) => `${(100 * share(at)).toFixed(2)}%`;

  const draw = () => {
    [from, to] = store.window();
    const points = pointsOf(store);
    bins = evenly(points, from, to, BINS);
    before = store.span > DAY ? [] : evenly(points, from - DAY, to - DAY, BINS / 2);
    const most = (all: Point[], name: "rate" | "peak_rate") => Math.max(0, ...all.map((each) => each[name] || 0));
    const mean = Math.max(most(bins, "rate"), most(before, "rate"));
    const highest = Math.max(mean, Math.min(most(bins, "peak_rate"), HIGHEST_PEAK * mean));
    const place = (at: number, value: number) =>
      `${(WIDTH * share(at)).toFixed(1)} ${(HEIGHT * Math.max(0, 1 - value / (1.05 * highest || 1))).toFixed(1)}`;
    const path = (all: Point[], name: "rate" | "peak_rate", isFilled: boolean, shift = 0) =>
      stretchesOf(all)
        .map((each) => {
          const begins = each[0].at - each[0].seconds + shift;
          const d = [place(begins, each[0][name]), ...each.map((bin) => place(bin.at + shift, bin[name]))].join("L");
          return isFilled ? `M${place(begins, 0)}L${d}V${HEIGHT}Z` : `M${d}`;
        })
        .join("");
    setAttribute(line, "d", path(bins, "rate", false));
    setAttribute(area, "d", path(bins, "rate", true));
    setAttribute(peaks, "d", path(bins, "peak_rate", true));
    setAttribute(yesterday, "d", path(before, "rate", false, DAY));
    const marked = marksBetween(store, from, to);
    marks.replaceChildren(...marked.map(markOf));
    const incidents = marked.filter(({ incident }) => incident).length;
    const more = [incidents && counted(incidents, "incident"), before.some(({ seconds }) => seconds) && "┄ yesterday"];
    const scale = highest ? `, 0 to ${inSpan(highest).join("/")}` : "";
    legend = `throughput${scale}\n${more.filter(Boolean).join(" · ")}`.trim();
    ticks.replaceChildren(...ticksIn(from, to).map(([at, text]) => h("span", { style: `left: ${percent(at)}` }, text)));
  };
  const markOf = ({ kind, tone, at, until }: Happening) => {
    const style = `left: min(${percent(at)}, 100% - 4px); width: ${(100 * (share(until) - share(at))).toFixed(2)}%`;
    return h("span", { "data-kind": kind, "data-tone": tone, style });
  };

  return {
    element,
    /** `shown` is the wall time of the moment that is shown, unless that is the present. */
    update(shown: number | null) {
      const [begins, ends] = store.window();
      const step = Math.floor(ends / Math.max(1, (ends - begins) / WIDTH));
      const marked = happeningsOf(store).map(({ tone }) => tone);
      const wanted = [step, store.span, store.recordedPoints, store.timeline, store.ended, String(marked)];
      if (wanted.some((each, i) => each !== drawn[i])) draw();
      drawn = wanted;
      setVisible(cursor, shown !== null);
      if (shown !== null) setStyle(cursor, "left", percent(shown));
    },
    legend: () => legend,
    rateAt: (at: number) => bins.find((bin) => bin.at >= at)?.rate ?? NaN,
    /** When the rate was highest within `reach` seconds of a time, if it stood out. */
    peakNear(at: number, reach: number): number | undefined {
      const near = bins.filter((bin) => Math.abs(bin.peak_at - at) <= reach && bin.peak_rate > NOTABLE_PEAK * bin.rate);
      return near.sort((a, b) => b.peak_rate - a.peak_rate)[0]?.peak_at;
    },
  };
}

/** Split the bins where no run was up. */
function stretchesOf(bins: Point[]): Point[][] {
  const stretches: Point[][] = [[]];
  for (const bin of bins) {
    if (bin.seconds) stretches[stretches.length - 1].push(bin);
    else stretches.push([]);
  }
  return stretches.filter(({ length }) => length);
}

/** Round times of the browser's zone. Midnight has the name of its day. */
function ticksIn(from: number, to: number): [at: number, text: string][] {
  const step = TICKS.find((each) => (to - from) / each <= MOST_TICKS) ?? DAY;
  const ahead = -60 * new Date(to * 1000).getTimezoneOffset();
  const margin = (to - from) / 25; // a text at the very end would be cut off
  const all: [number, string][] = [];
  for (let at = Math.ceil((from + margin + ahead) / step) * step - ahead; at < to - margin; at += step) {
    const day = new Date((at + DAY / 2) * 1000).toDateString(); // of noon, which summer time does not move to another day
    const isMidnight = (at + ahead) % DAY === 0;
    all.push([
      at,
      isMidnight ? `${day.slice(0, 3)} ${Number(day.slice(8, 10))}` : clock(at).slice(0, step < 60 ? 8 : 5),
    ]);
  }
  return all;
}
