// One trace in the page: its heading, its figure, its legend, and the texts about the arrival and the chosen mark.

import type { Library } from "../chart/bokeh.js";
import { type Described, Figure } from "../chart/figure.js";
import { type Look, lookOf, mixed } from "../chart/theme.js";
import { button, type Child, h, setText, setVisible, svg } from "../console/parts/dom.js";
import { focusedElement } from "../shared/shadow.js";
import { answerFor, count, reached, story } from "./answers.js";
import { describe, heightOf, LABEL_SIZE, LAYERS, unitOf, type Viewport } from "./figure.js";
import { type Canvas, DASHES, Layers, pixelOf, type State } from "./layers.js";
import { lookAt, type Mark, type Scene, type Whole, watermarkColour } from "./scene.js";

/** What panels side by side share. */
export interface Stage {
  tick: number;
  viewport: Viewport;
  show(viewport: Viewport): void;
  redraw(): void;
  /** Choose the same item in the other panel, if that has it. */
  chooseBeside(panel: Panel, mark: Mark): void;
}

const MANY = 30;
const REACH = 12;
const MOST_KEYS = 50;
const NEIGHBOURS = 6; // arrivals on each side that a zoom shows too
const SHAKE = 4; // pixels that the pointer may move during a click

export class Panel {
  readonly head: HTMLElement;
  readonly area: HTMLElement;
  readonly legend = h("div", { class: "sw-row sw-trace-legend" });
  readonly texts: HTMLElement;
  private readonly story = h("pre", { class: "sw-trace-story", role: "status" });
  private readonly answer = h("pre", { class: "sw-trace-answer", role: "status" });
  private readonly hint = h("p", { class: "sw-soft" }, "Click a result to see its items, or an item to see its way.");
  private readonly place = h("span");
  private readonly pager = h("span", { class: "sw-row" });
  private readonly tools = h("div", { class: "sw-row" });
  private readonly entries: [button: HTMLElement, number: HTMLElement][] = [];
  private readonly filters: State["windows"][] = [];
  private readonly filter = h("select", { class: "sw-input", "aria-label": "The windows that are drawn" });
  private readonly state: State = { tick: 0, windows: { node: "" } };
  private choices: Mark[] = [];
  private figure?: Figure;
  private described?: Described;
  private look?: Look;
  private drawn?: { canvas: Canvas; shown: Mark[] };
  private readonly pen = new OffscreenCanvas(1, 1).getContext("2d");

  constructor(
    private readonly whole: Whole,
    private readonly scene: Scene,
    private readonly stage: Stage,
  ) {
    const kindOf = (place: number) => (place === 0 && scene.has_failed ? "sw-sink-failure" : "sw-trace-note");
    const notes = scene.notes.map((note, place) => h("p", { class: kindOf(place) }, note));
    this.head = h("div", {}, h("div", { class: "sw-sink-top" }, scene.heading), ...notes);
    this.area = h("div", { class: "sw-chart-area", role: "group", "aria-label": "Event time against arrival" });
    this.area.style.minHeight = `${heightOf(whole)}px`; // so that nothing jumps when BokehJS has come
    Object.assign(this.area, { panel: this }); // for tests
    this.listen();
    this.fillLegend();
    if (scene.marks.length > MANY) this.hint.append(" Drag a box to zoom in.");
    const turn = (by: number) => () => this.turn(by);
    this.pager.append(button("Previous", "previous", turn(-1)), this.place, button("Next", "next", turn(1)));
    const zoom = scene.marks.length > MANY && button("Zoom to it", "zoom", () => this.zoom());
    this.tools.append(
      this.pager,
      zoom || "",
      button("Clear", "clear", () => this.choose([])),
    );
    this.texts = h("div", { class: "sw-trace-texts" }, this.story, this.hint, this.tools, this.answer);
    this.choose([]);
  }

  /** Make the figure, unless there is one with the page's look. A panel that is out of the page has no look. */
  async embed(bokeh: Library, element: HTMLElement): Promise<void> {
    const look = lookOf(element);
    if (this.figure && this.described) {
      if (!element.isConnected || this.figure.is(this.described, look)) return;
    }
    this.described = describe(this.whole, this.scene, look.font, bokeh.version);
    const figure = await Figure.embed(bokeh, this.described, look, this.area);
    figure.replace(this.figure);
    this.figure = figure;
    this.look = { ...look, ink: mixed(look.ink, look.ground, 1), ground: mixed(look.ink, look.ground, 0) };
    if (this.pen) this.pen.font = `${LABEL_SIZE}px ${look.font}`;
    this.moveTo(this.stage.viewport);
    const { x_range, y_range, properties } = figure.plot;
    const unit = unitOf(this.whole);
    // Bokeh sets one range after the other, so the viewport is read when both are set.
    const moved = () =>
      this.stage.show({ x: [x_range.start, x_range.end], y: [y_range.start / unit, y_range.end / unit] });
    for (const range of [x_range, y_range]) range.change.connect(() => queueMicrotask(moved));
    properties.inner_width.change.connect(() => this.stage.redraw());
  }

  moveTo({ x, y }: Viewport): void {
    const unit = unitOf(this.whole);
    this.figure?.plot.x_range.setv({ start: x[0], end: x[1] });
    this.figure?.plot.y_range.setv({ start: y[0] * unit, end: y[1] * unit });
  }

  draw(): void {
    const { scene, state, figure, look } = this;
    const tick = Math.min(this.stage.tick, scene.last);
    if (tick !== state.tick) setVisible(this.story, true);
    state.tick = tick;
    if (state.chosen && state.chosen.tick > state.tick) this.choose([]);
    setText(this.story, story(scene, state.tick));
    // It never shrinks, so that the page below does not jump up and down while the slider plays.
    this.story.style.minHeight = `${this.story.offsetHeight}px`;
    const counts = scene.looks.map(() => 0);
    for (const mark of scene.marks) if (mark.tick <= state.tick) counts[lookAt(scene, mark, state.tick)]++;
    this.entries.forEach(([entry, number], place) => {
      setText(number, `× ${count(counts[place])}`);
      entry.toggleAttribute("disabled", !counts[place]);
    });
    if (!figure || !look) return;
    const { width, height } = figure.view.frame.bbox;
    const { ink, ground } = look;
    const measure = (text: string) => this.pen?.measureText(text).width ?? 7 * text.length;
    const canvas = { ...this.stage.viewport, width, height, ink, ground, measure };
    const layers = new Layers(this.whole, scene, state, canvas);
    this.drawn = { canvas, shown: layers.shown };
    const unit = unitOf(this.whole);
    const inUnits = (time: unknown): unknown => (Array.isArray(time) ? time.map(inUnits) : (time as number) * unit);
    for (const [layer, [, names]] of Object.entries(LAYERS)) {
      const rows = layers[layer as keyof typeof LAYERS];
      const column = (name: string) => {
        const values = rows.map((row) => row[name]);
        return ["y", "ys", "top", "bottom"].includes(name) ? values.map(inUnits) : values;
      };
      const data = Object.fromEntries(names.split(" ").map((name) => [name, column(name)]));
      figure.plot.document.get_model_by_id(layer).setv({ data }, { sync: false, check_eq: false });
    }
  }

  /** Show the answer for one of these marks, and let the reader turn to the others. */
  choose(choices: Mark[], chosen: Mark | undefined = choices[0]): void {
    const answer = chosen && answerFor(this.scene, chosen);
    Object.assign(this.state, { chosen, answer });
    this.choices = choices;
    const isLit = ([step]: number[]) => answer?.steps.has(this.scene.steps[step]);
    const nodes = this.scene.bands.filter((band) => band.steps.some(isLit)).map((band) => band.node);
    if (nodes.length && !nodes.includes(this.state.windows.node))
      this.showWindows(this.filters.findIndex(({ node }) => node === nodes.at(-1)));
    setText(this.answer, answer?.text ?? "");
    setText(this.place, chosen ? `${count(choices.indexOf(chosen) + 1)} of ${count(choices.length)}` : "");
    setVisible(this.pager, choices.length > 1);
    for (const part of [this.story, this.hint]) setVisible(part, !chosen);
    if (!chosen && this.tools.contains(focusedElement())) this.area.closest<HTMLElement>(".sw-trace")?.focus();
    for (const part of [this.tools, this.answer]) setVisible(part, !!chosen);
    this.stage.redraw();
  }

  close(): void {
    this.figure?.remove();
  }

  /** Choose the item that has the number and the text of an item of another trace. */
  chooseLike(other: Mark): void {
    const mark = this.scene.marks[other.n - 1];
    if (!mark || mark.isResult || other.isResult) return;
    if (mark.step.shown === other.step.shown) this.choose([mark]);
  }

  private turn(by: number): void {
    const choices = this.choices.filter((mark) => mark.tick <= this.state.tick);
    const next = choices.at((choices.indexOf(this.state.chosen as Mark) + by) % choices.length) as Mark;
    this.choose(choices, next);
    this.stage.chooseBeside(this, next);
    this.stage.show(including(this.stage.viewport, next));
  }

  /** Show the chosen mark with its items or results, and some of their neighbours. */
  private zoom(): void {
    const { chosen, answer } = this.state;
    const isLit = (mark: Mark) => answer?.steps.has(mark.step) || answer?.tooLate.has(mark.step);
    const isCloser = (mark: Mark) => !mark.isResult && mark.n === answer?.closer;
    const lit = this.scene.marks.filter((mark) => isLit(mark) || isCloser(mark));
    const x = spanOf(
      lit.map((mark) => mark.x),
      NEIGHBOURS,
    );
    const bands = this.scene.bands.filter((band) =>
      band.steps.some(([step]) => answer?.steps.has(this.scene.steps[step])),
    );
    const isNeighbour = (mark: Mark) => Math.abs(mark.x - (chosen?.x ?? 0)) < NEIGHBOURS;
    const near = this.scene.marks.filter((mark) => x[0] <= mark.x && mark.x <= x[1] && isNeighbour(mark));
    const times = [...[...lit, ...near].map((mark) => mark.y), ...bands.flatMap((band) => [band.start, band.end])];
    this.stage.show({ x, y: this.whole.scale ? spanOf(times, 1) : this.whole.y });
  }

  private listen(): void {
    let pressed = [0, 0];
    this.area.addEventListener("pointerdown", (event) => {
      pressed = [event.clientX, event.clientY];
    });
    this.area.addEventListener("pointerup", (event) => {
      const near = this.marksAt(event);
      const isDrag = Math.hypot(event.clientX - pressed[0], event.clientY - pressed[1]) > SHAKE;
      if (!near || event.button || isDrag) return;
      const isAgain = near.length === this.choices.length && near.every((mark) => this.choices.includes(mark));
      if (isAgain && near.length > 1) this.turn(1);
      else this.choose(near);
      if (this.state.chosen) this.stage.chooseBeside(this, this.state.chosen);
    });
    this.area.addEventListener("pointermove", (event) => {
      const near = this.marksAt(event) ?? [];
      const lines = near
        .slice(0, 5)
        .map((mark) => `${mark.isResult ? "Result" : "Item"} ${mark.n}: ${mark.step.shown}`);
      this.area.title = lines.join("\n");
      this.figure?.view.canvas_view.events_el.style.setProperty("cursor", near.length ? "pointer" : "");
    });
  }

  /** Return the marks under the pointer, the nearest first; undefined if it is outside the frame. */
  private marksAt(event: PointerEvent): Mark[] | undefined {
    if (!this.figure || !this.drawn) return undefined;
    const { canvas, shown } = this.drawn;
    const { left, top } = this.figure.view.el.getBoundingClientRect();
    const frame = this.figure.view.frame.bbox;
    const x = event.clientX - left - frame.left;
    const y = event.clientY - top - frame.top;
    if (x < 0 || x > canvas.width) return undefined;
    if (y < 0 || y > canvas.height) return undefined;
    const measured = shown.map((mark) => {
      const [across, down] = pixelOf(canvas, mark.x, mark.y);
      // In a crowd, results and marks of trouble lie on top, so they are meant rather than an ordinary item.
      return { mark, distance: Math.hypot(across - x, down - y) - (mark.look < this.scene.sources.length ? 0 : 4) };
    });
    const near = measured
      .filter(({ distance }) => distance < REACH)
      .sort((one, other) => one.distance - other.distance);
    return near.filter(({ distance }) => distance < near[0].distance + 4).map(({ mark }) => mark);
  }

  private fillLegend(): void {
    const { scene, legend } = this;
    const sign = (d: string, stroke: string, more = {}) =>
      svg("svg", { viewBox: "-10 -8 20 16", "aria-hidden": "true" }, svg("path", { d, stroke, fill: "none", ...more }));
    const entry = (...children: Child[]) => legend.append(h("span", {}, ...children));
    scene.looks.forEach(({ name, colour, path, isFilled }, place) => {
      const number = h("span", { class: "sw-soft" });
      const onclick = () => {
        const { tick } = this.state;
        this.choose(scene.marks.filter((mark) => mark.tick <= tick && lookAt(scene, mark, tick) === place));
        this.turn(0);
      };
      const attributes = { type: "button", class: "sw-button", title: "Go through these", "data-look": name, onclick };
      const shape = sign(path, colour, { fill: isFilled ? colour : "none" });
      this.entries.push([h("button", attributes, shape, name, number), number]);
      if (place < scene.sources.length || scene.marks.some((mark) => mark.look === place))
        legend.append(this.entries[place][0]);
    });
    Object.keys(scene.stairs).forEach((source, place, all) => {
      const colour = watermarkColour(scene, source) ?? "currentColor";
      const stairs = sign("M-10 5H0V-5H10", colour, { "stroke-dasharray": DASHES[place % DASHES.length].join(" ") });
      entry(stairs, all.length > 1 ? `watermark of ${source}, lag ${scene.lags[source]}` : "watermark");
    });
    if (!scene.bands.length) return;
    const [{ colour }] = scene.looks;
    for (const node of new Set(scene.bands.map((band) => band.node))) {
      const keys = new Set(scene.bands.flatMap((band) => (band.node === node ? band.steps.map(([, key]) => key) : [])));
      const named = [...keys].filter((key) => scene.keys[key]).slice(0, MOST_KEYS);
      for (const key of named.length > 1 ? [undefined, ...named] : [undefined]) {
        this.filters.push({ node, key });
        this.filter.append(h("option", {}, key === undefined ? node : `${node}, only ${scene.keys[key]}`));
      }
    }
    this.filter.addEventListener("change", () => {
      this.showWindows(this.filter.selectedIndex);
      this.choose([]);
    });
    this.showWindows(0);
    const box = sign("M9-6H-9V6H9V-6H8V6", colour, { fill: colour, "fill-opacity": 0.15 });
    entry(box, "window of ", this.filters.length > 1 ? this.filter : this.filters[0].node);
    if (scene.bands.some((band) => band.closed > band.due))
      entry(sign("M-9-6H9M-9 6H9", colour, { "stroke-dasharray": "4 3" }), "allowed lateness");
  }

  /** Draw the windows of one node or key, and fade the marks that belong only to others. */
  private showWindows(place: number): void {
    const { node, key } = this.filters[place];
    const { bands, steps } = this.scene;
    const isOwn = (band: Scene["bands"][number], its: number) => band.node === node && (key ?? its) === its;
    const members = (own: boolean) =>
      bands.flatMap((band) => band.steps.filter(([, its]) => isOwn(band, its) === own).map(([step]) => steps[step]));
    const family = (own: boolean) => [
      ...reached(members(own), (step) => step.parents),
      ...reached(members(own), (step) => step.children),
    ];
    const others = new Set(family(false));
    const unrelated = key === undefined ? steps.filter((step) => step.n || !others.has(step)) : [];
    this.state.windows = { node, key, steps: new Set([...family(true), ...unrelated]) };
    this.filter.selectedIndex = place;
  }
}

function spanOf(values: number[], least: number): [number, number] {
  const low = values.reduce((one, other) => Math.min(one, other));
  const high = values.reduce((one, other) => Math.max(one, other));
  const margin = Math.max((high - low) * 0.15, least);
  return [low - margin, high + margin];
}

/** Return a viewport of the same size that shows a mark. */
export function including(viewport: Viewport, mark: Mark): Viewport {
  const isInside = (axis: "x" | "y") => viewport[axis][0] <= mark[axis] && mark[axis] <= viewport[axis][1];
  if (isInside("x") && isInside("y")) return viewport;
  const around = (axis: "x" | "y"): [number, number] => {
    const half = (viewport[axis][1] - viewport[axis][0]) / 2;
    return [mark[axis] - half, mark[axis] + half];
  };
  return { x: around("x"), y: around("y") };
}
