// A small line that shows a rate over two minutes, and marks each change of the configuration.

import { setAttribute, svg } from "./dom.js";
import type { Store } from "./store.js";
import { lastOf } from "./timeline.js";

// Seconds shown: the time since the start, up to two minutes.
const LEAST = 20;
const MOST = 120;
const GAP = 2.5;
const WIDTH = 120;
const HEIGHT = 22;

export function sparkline(store: Store) {
  const line = svg("path", { class: "sw-stroke" });
  const area = svg("path", { class: "sw-area" });
  const marks = svg("path", { class: "sw-spark-marks" });
  const element = svg(
    "svg",
    {
      class: "sw-spark",
      viewBox: `0 0 ${WIDTH} ${HEIGHT}`,
      preserveAspectRatio: "none",
      role: "img",
      "aria-label": "items a second over two minutes",
    },
    area,
    line,
    marks,
  );
  let drawn = "";
  const update = (ports: number[]) => {
    const wanted = `${store.seconds.at(-1)?.clock} ${ports}`;
    if (wanted === drawn) return;
    drawn = wanted;
    const { moments, rates } = store.series(ports, lastOf(store.seconds, MOST));
    const times = moments.map(({ uptime }) => uptime);
    const d = path(
      times,
      rates.map((rate) => rate || 0),
    );
    setAttribute(element, "data-quiet", !rates.some((rate) => rate > 0));
    setAttribute(line, "d", d);
    setAttribute(area, "d", d && `${d}V${HEIGHT}H${x(times, times[0])}z`);
    const clocks = moments.map(({ clock }) => clock);
    const upright = store.marks(moments).map(({ clock }) => `M${x(clocks, clock)} 0V${HEIGHT}`);
    setAttribute(marks, "d", upright.join(""));
  };
  return { element, update };
}

function x(times: number[], at: number): string {
  const now = times[times.length - 1];
  const shown = Math.min(MOST, Math.max(LEAST, now - times[0]));
  return Math.max(0, WIDTH - ((now - at) * WIDTH) / shown).toFixed(1);
}

function path(times: number[], rates: number[]): string {
  if (times.length < 2) return "";
  const most = Math.max(...rates, 1e-9);
  let d = "";
  for (let i = 0; i < times.length; i += 1) {
    const y = (HEIGHT - 1.5 - (rates[i] / most) * (HEIGHT - 4)).toFixed(1);
    if (i && times[i] - times[i - 1] > GAP) d += `L${x(times, times[i - 1])} ${y}`; // no frames were kept: show the average of that time
    d += `${i ? "L" : "M"}${x(times, times[i])} ${y}`;
  }
  return d;
}
