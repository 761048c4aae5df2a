// Line charts over the time of a run, drawn by uPlot.
// Over a long span a line is a moving mean, and what was measured stays faintly behind it.

import "uplot/dist/uPlot.min.css";
import "./chart.css";
import uPlot from "uplot";
import { button, h, type Part, setAttribute, setText, setVisible } from "../console/parts/dom.js";
import { clock, dated, elapsed, rate } from "../console/parts/format.js";
import { plain, type Words, type Writer } from "../console/parts/names.js";
import { type Happening, marksBetween } from "../console/run/happenings.js";
import type { Moment } from "../console/run/moments.js";
import { evenly, type Figure, type Point, pointsOf } from "../console/run/points.js";
import type { Store } from "../console/run/store.js";
import { COLOURS, coloursOf, smoothed, windowFor } from "./lines.js";

export const MOST_LINES = COLOURS.length;
const LEAST_SECONDS = 20;
const NEAR = 8; // pixels
const NEAR_LINE = 20; // pixels
const STROKE = 1.75; // pixels
const ABOVE = 16; // pixels above the lines, for the texts of marks
const DAYS = Array.from({ length: 15 }, (_, power) => [1, 2, 5].map((days) => days * 10 ** power * 86_400)).flat();
const FRACTIONS = [6, 5, 4, 3, 2, 1].flatMap((power) => [1, 2, 5].map((step) => step / 10 ** power));
/** Round lengths of time, for the ticks of an axis. */
const SECONDS = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, 43_200, ...DAYS];

const BINS = 600;
/** A chart whose points cover so many seconds needs no smoothing. */
const WIDE_BIN = 4;
const PEAKS: Partial<Record<Figure, Figure>> = { rate: "peak_rate", errors: "peak_errors" };

type Time = Pick<Moment, "clock" | "at">;

export interface ChartOptions {
  label: string;
  /** The names of the lines. */
  names: Words[];
  /** Makes links of the nodes in `names`. */
  write?: Writer;
  /** The moments, and for each line its values at them. Lines that come with `peaks` are means already. */
  data(zoom: [number, number] | null): { moments: Time[]; lines: number[][]; peaks?: number[][] };
  format(value: number): string;
  /** False if the axis need not begin at 0. Such lines are never smoothed. */
  fromZero?: boolean;
  height?: number;
  axisWidth?: number;
  /** True if the values are seconds. */
  timed?: boolean;
}

/** A chart of items a second. A line is the index of a port, or a name for several ports together. */
export function rateChart(
  store: Store,
  ports: (number | { name: Words; ports: number[] })[],
  height = 130,
  write?: Writer,
): Required<Part> {
  const lines = ports.map((port) =>
    typeof port === "number" ? { name: store.ports[port].label, ports: [port] } : port,
  );
  const data = () => {
    const all = lines.map((line) => store.series(line.ports));
    return { moments: all[0]?.moments ?? [], lines: all.map(({ rates }) => rates) };
  };
  return new Chart(store, {
    label: "Items a second",
    names: lines.map(({ name }) => name),
    data,
    write,
    format: rate,
    height,
  });
}

/** A chart of figures that each moment has, by the names of their lines. */
export function figureChart(
  store: Store,
  lines: Record<string, (moment: Moment) => number>,
  options: Omit<ChartOptions, "names" | "data">,
): Required<Part> {
  const data = () => {
    const moments = store.charted();
    const begins = (i: number) => i > 0 && moments[i].run !== moments[i - 1].run; // no line joins two runs
    const values = Object.values(lines).map((read) => moments.map((moment, i) => (begins(i) ? NaN : read(moment))));
    return { moments, lines: values };
  };
  return new Chart(store, { names: Object.keys(lines), data, axisWidth: 68, ...options });
}

/** All charts of a run draw the same bins, which are costly to work out. */
const keptBins = new WeakMap<Store, { key: string; bins: Point[] }>();

/** A chart of figures of the whole run, over the span of the timeline. */
export function pointChart(
  store: Store,
  figures: Record<string, Figure>,
  options: Omit<ChartOptions, "names" | "data">,
): Required<Part> {
  const data = (zoom: [number, number] | null) => {
    const key = `${store.version} ${zoom}`;
    const kept = keptBins.get(store);
    const bins = kept?.key === key ? kept.bins : evenly(pointsOf(store), ...(zoom ?? store.window()), BINS);
    keptBins.set(store, { key, bins });
    const known = bins.slice(
      bins.findIndex(({ seconds }) => seconds),
      bins.findLastIndex(({ seconds }) => seconds) + 1,
    );
    const read = (names: Figure[]) => names.map((name) => known.map((bin) => bin[name]));
    const names = Object.values(figures);
    const peaks = known[1]?.at - known[0]?.at >= WIDE_BIN ? read(names.map((name) => PEAKS[name] ?? name)) : undefined;
    return { moments: known.map(({ at }) => ({ clock: at, at })), lines: read(names), peaks };
  };
  return new Chart(store, { names: Object.keys(figures), data, axisWidth: 68, ...options });
}

const knownColours = new WeakMap<Store, Map<string, string>>();

/** The colours of a run's lines, by name. Neighbours in the graph begin with different ones. */
function coloursIn(store: Store): Map<string, string> {
  const known =
    knownColours.get(store) ?? new Map(store.topology.nodes.map(({ name }, i) => [name, COLOURS[i % MOST_LINES]]));
  knownColours.set(store, known);
  return known;
}

/** Dragging zooms in, and the chart then stays there until Follow is pressed. */
export class Chart implements Part {
  readonly element: HTMLElement;
  private readonly box = h("div", { class: "sw-plot", role: "img" });
  private readonly time = h("span");
  private readonly follow = button("Follow", "follow", () => this.zoomTo(null));
  private readonly smoothing = h("span", { class: "sw-smoothing" });
  private readonly colours: string[];
  private readonly keys: HTMLElement[];
  private readonly values: HTMLElement[];
  private readonly observer = new ResizeObserver(([entry]) => {
    this.width = Math.floor(entry.contentRect.width);
    this.update();
  });
  private plot?: uPlot;
  private zoom: [number, number] | null = null;
  private marks: Happening[] = [];
  /** The line that stands out, because the pointer is on it or on its key. */
  private lit: number | null = null;
  private measured: number[][] = [];
  private isSmoothed = false;
  private width = 0;
  private ink = "";
  private drawn = "";

  constructor(
    private readonly store: Store,
    private readonly options: ChartOptions,
  ) {
    this.values = options.names.map(() => h("b"));
    this.colours = coloursOf(options.names.map(plain), coloursIn(store));
    this.keys = options.names.map((name, line) => this.keyOf(name, line));
    this.box.addEventListener("mousemove", () => this.light(this.nearestLine()));
    this.box.addEventListener("mouseleave", () => this.light(null));
    this.box.style.height = `${options.height ?? 130}px`;
    this.box.addEventListener("dblclick", () => this.zoomTo(null));
    setAttribute(this.box, "aria-label", options.label);
    setVisible(this.follow, false);
    this.element = h(
      "div",
      { class: "sw-chart" },
      this.box,
      h("div", { class: "sw-keys" }, ...this.keys, this.time, this.smoothing),
      this.follow,
    );
    this.observer.observe(this.box);
  }

  update = (): void => {
    if (!this.width) return;
    this.ink = getComputedStyle(this.box).color;
    const { store } = this;
    const newest = Math.floor((store.timeline.seconds.at(-1)?.clock ?? 0) / (store.span / BINS));
    const shown = `${store.seconds.at(-1)?.clock} ${newest} ${store.recordedPoints.length} ${store.endedIncidents.length}`;
    const state = `${shown} ${this.width} ${this.ink} ${this.zoom} ${store.span} ${store.edition} ${store.moment}`;
    if (state === this.drawn) return;
    this.drawn = state;
    const { moments, lines, peaks } = this.options.data(this.zoom);
    const times = moments.map((moment) => moment.clock);
    this.marks = marksBetween(store, times[0], times[times.length - 1]);
    this.plot ??= new uPlot(this.settings(), undefined, this.box);
    if (this.plot.width !== this.width) this.plot.setSize({ width: this.width, height: this.plot.height });
    this.measured = lines;
    const all = [...(peaks ?? lines), ...this.meansOf(moments, lines, peaks !== undefined)];
    this.plot.setData([times, ...all.map((line) => line.map((value) => (Number.isFinite(value) ? value : null)))]);
    const span = times.length ? `from ${clock(times[0])} to ${clock(times[times.length - 1])}` : "without points";
    const marked = this.marks.map((mark) => `at ${clock(mark.at)} ${mark.mark || mark.label}`);
    setAttribute(this.box, "aria-label", [`${this.options.label} ${span}`, ...marked].join("; "));
    setAttribute(this.box, "data-points", times.length);
    setAttribute(this.box, "data-restarts", this.marks.filter(({ kind }) => kind === "start").length);
    this.showValues(this.plot);
  };

  close = (): void => {
    this.observer.disconnect();
    this.plot?.destroy();
    this.width = 0;
  };

  private keyOf(name: Words, line: number): HTMLElement {
    const label = h("span", { class: "sw-short", title: plain(name) });
    if (this.options.write) this.options.write(label, name);
    else setText(label, plain(name));
    const on = () => this.light(line);
    const off = () => this.light(null);
    const listeners = { onpointerenter: on, onfocusin: on, onpointerleave: off, onfocusout: off };
    const swatch = h("i", { style: `background: ${this.colours[line]}` });
    return h("span", { class: "sw-key", ...listeners }, swatch, label, this.values[line]);
  }

  /** Return the lines as they are drawn, and say below the chart if they are smoothed. */
  private meansOf(moments: Time[], lines: number[][], areMeans: boolean): number[][] {
    const [from, to] = this.zoom ?? [-Infinity, Infinity];
    const seen = moments.filter(({ clock }) => clock >= from && clock <= to);
    const span = seen.length ? seen[seen.length - 1].at - seen[0].at : 0; // without the time between runs
    const seconds = this.options.fromZero === false || areMeans ? 0 : windowFor(span, SECONDS);
    this.isSmoothed = seconds > 0 || areMeans;
    setText(this.smoothing, seconds ? `smoothed over ${elapsed(seconds)}` : "");
    setAttribute(this.smoothing, "title", "A moving mean. The faint lines and the figures are as measured.");
    const times = moments.map(({ clock }) => clock);
    return seconds ? lines.map((line) => smoothed(times, line, seconds)) : lines;
  }

  private nearestLine(): number | null {
    const { plot } = this;
    const { idx = null, top = -1 } = plot?.cursor ?? {};
    if (!plot || idx === null) return null;
    const distances = plot.data.slice(-this.keys.length).map((line) => {
      const value = line[idx] ?? null;
      return value === null ? Infinity : Math.abs(plot.valToPos(value, "y") - top);
    });
    const least = Math.min(...distances);
    return least < NEAR_LINE ? distances.lastIndexOf(least) : null;
  }

  private light(line: number | null): void {
    if (line === this.lit || !this.plot) return;
    this.lit = line;
    for (const [i, series] of this.plot.series.slice(-this.keys.length).entries()) {
      series.width = i === line ? 1.5 * STROKE : STROKE;
      setAttribute(this.keys[i], "data-lit", i === line);
    }
    this.plot.redraw(false);
  }

  /** The measured lines, and then the means, which are drawn over them. */
  private series(): uPlot.Series[] {
    const { colours } = this;
    const paint = (line: number, share: number) => {
      const isDimmed = this.lit !== null && this.lit !== line;
      return faded(colours[line], isDimmed ? share / 5 : share);
    };
    const isFilled = colours.length === 1 && this.options.fromZero !== false;
    const points = { show: false };
    return [
      ...colours.map((_, i) => ({ points, width: 1, stroke: () => paint(i, this.isSmoothed ? 0.25 : 0) })),
      ...colours.map((colour, i) => ({
        points,
        width: STROKE,
        stroke: () => paint(i, 1),
        fill: isFilled ? faded(colour, 0.08) : undefined,
      })),
    ];
  }

  private zoomTo(zoom: [number, number] | null): void {
    this.zoom = zoom;
    setVisible(this.follow, zoom !== null);
    this.update();
  }

  /** Show the values under the pointer, or else those of the moment that is shown. A mark near the pointer has its whole text as a tooltip. */
  private showValues(plot: uPlot): void {
    const { cursor, data } = plot;
    const pointer = cursor.left ?? -1;
    const [from, to] = [-NEAR, NEAR].map((pixels) => plot.posToVal(pointer + pixels, "x"));
    const near = this.marks.filter((mark) => pointer >= 0 && mark.until >= from && mark.at <= to);
    setAttribute(this.box, "title", near.map((mark) => `${clock(mark.at)} ${mark.sentence}`).join("\n") || null);
    const { moment, last } = this.store;
    const at = cursor.idx ?? (moment !== null && last ? plot.valToIdx(last.clock) : data[0].length - 1);
    setText(
      this.time,
      data[0][at] === undefined ? "A chart needs two seconds of the run." : `at ${this.store.timeText(data[0][at])}`,
    );
    for (const [i, element] of this.values.entries()) {
      const value = this.measured[i]?.[at];
      setText(element, Number.isFinite(value) ? this.options.format(value) : "–");
    }
  }

  /** Draw a band for each incident, and an upright line for each other mark. Its text is above the chart, on the side that has room for it. */
  private drawMarks(plot: uPlot): void {
    const { ctx, bbox } = plot;
    const scale = devicePixelRatio;
    const end = bbox.left + bbox.width;
    const placed = this.marks
      .filter(({ mark }) => mark)
      .map(({ at, until, mark, kind, tone }) => {
        const [x, right] = [at, Math.min(until, this.store.now())].map((each) => plot.valToPos(each, "x", true));
        return { x: Math.round(Math.max(x, bbox.left)), right: Math.min(right, end), text: mark, kind, tone };
      })
      .filter(({ x, right }) => right >= bbox.left && x <= end);
    const style = getComputedStyle(this.box);
    const colours: Record<string, string> = { warning: "--sw-low", failed: "--sw-high" };
    const gap = 4 * scale;
    const top = bbox.top - (ABOVE - 2) * scale;
    ctx.save();
    Object.assign(ctx, {
      fillStyle: this.ink,
      font: `${11 * scale}px system-ui`,
      textAlign: "left",
      textBaseline: "top",
    });
    let taken = bbox.left; // up to here there is text already
    for (const [i, { x, right, text, kind, tone }] of placed.entries()) {
      ctx.fillStyle = faded(this.ink, 0.6);
      if (kind === "incident")
        ctx.fillStyle = faded(colours[tone] ? style.getPropertyValue(colours[tone]) : this.ink, 0.14);
      ctx.fillRect(x, top, kind === "incident" ? Math.max(3 * scale, right - x) : scale, bbox.top + bbox.height - top);
      ctx.fillStyle = this.ink;
      const before = x - taken - 2 * gap;
      const after = (placed[i + 1]?.x ?? ctx.canvas.width) - x - 2 * gap;
      const isAfter = after >= Math.min(before, ctx.measureText(text).width);
      const shown = fitted(ctx, text, isAfter ? after : before);
      if (kind === "incident" && shown !== text) continue; // half a name says nothing, and hovering tells all
      const { width } = ctx.measureText(shown);
      ctx.fillText(shown, isAfter ? x + gap : x - gap - width, top);
      taken = isAfter ? x + gap + width : x;
    }
    const { moment, last } = this.store;
    const shown = moment !== null && last ? plot.valToPos(last.clock, "x", true) : NaN;
    ctx.fillStyle = style.getPropertyValue("--sw-brand");
    if (shown >= bbox.left && shown < end - scale) ctx.fillRect(shown - scale, bbox.top, 2 * scale, bbox.height);
    ctx.restore();
  }

  private settings(): uPlot.Options {
    const { format, height = 130, axisWidth = 52, fromZero = true, timed } = this.options;
    const shade = (share: number) => () => faded(this.ink, share);
    const axis = {
      stroke: shade(0.76),
      font: "11px system-ui, sans-serif",
      grid: { stroke: shade(0.1), width: 1 },
      ticks: { show: false },
    };
    const onSelect = (plot: uPlot) => {
      const { left, width } = plot.select;
      const from = plot.posToVal(left, "x");
      if (width > 4) this.zoomTo([from, Math.max(from + 2, plot.posToVal(left + width, "x"))]);
      plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
    };
    const timeRange = ({ data: [times] }: uPlot): uPlot.Range.MinMax => {
      const end = times[times.length - 1] ?? this.store.last?.clock ?? 0;
      return this.zoom ?? [Math.min(times[0] ?? end, end - LEAST_SECONDS), end];
    };
    const valueRange = (_: uPlot, least: number, most: number): uPlot.Range.MinMax => {
      if (fromZero) return [0, most * 1.1 || 1];
      const room = Math.max(1, (most - least) / 10, Math.abs(most) * 1e-9); // ticks must differ as floats
      return [least - room, most + room];
    };
    return {
      width: this.width,
      height,
      pxAlign: false,
      padding: [ABOVE, 26, 0, 0],
      legend: { show: false },
      cursor: { y: false, points: { show: false }, drag: { setScale: false } },
      hooks: {
        setCursor: [(plot) => this.showValues(plot)],
        setSelect: [onSelect],
        draw: [(plot) => this.drawMarks(plot)],
      },
      scales: { x: { range: timeRange }, y: { range: valueRange } },
      axes: [
        {
          ...axis,
          grid: { show: false },
          size: 22,
          space: 84,
          incrs: SECONDS,
          values: ({ scales: { x } }, ticks) => ticks.map((at) => tickText(at, (x.max ?? 0) - (x.min ?? 0))),
        },
        {
          ...axis,
          size: axisWidth,
          space: 24,
          incrs: timed ? [...FRACTIONS, ...SECONDS] : undefined,
          values: (_, ticks) => ticks.map(format),
        },
      ],
      series: [{}, ...this.series()],
    };
  }
}

/** Over more than half a day, a time of day needs its date. */
function tickText(at: number, span: number): string {
  return span > 43_200 ? dated(at).slice(5, 16) : clock(at);
}

/** The text, shortened to this width; "" if hardly anything of it fits. */
function fitted(ctx: CanvasRenderingContext2D, text: string, width: number): string {
  if (ctx.measureText(text).width <= width) return text;
  let kept = text.slice(0, 200);
  while (kept && ctx.measureText(`${kept}…`).width > width) kept = kept.slice(0, -1);
  return kept.length < 6 ? "" : `${kept}…`;
}

function faded(colour: string, share: number): string {
  return `color-mix(in srgb, ${colour} ${share * 100}%, transparent)`;
}
