// The picture of one trace, or of two side by side: their panels, and the slider that plays the arrivals in all.

import type { Library } from "../chart/bokeh.js";
import { watchLook } from "../chart/theme.js";
import { button, h, keepKeys, setAttribute, setText, setVisible } from "../console/parts/dom.js";
import { count } from "./answers.js";
import type { Viewport } from "./figure.js";
import { including, Panel, type Stage } from "./panel.js";
import type { Mark, Whole } from "./scene.js";

/** Playing takes so many seconds for the arrivals in view, but at most this many for each. */
const SECONDS = 20;
const SECONDS_EACH = 1.4;

export class View implements Stage {
  readonly element: HTMLElement;
  tick: number;
  viewport: Viewport;
  private readonly last: number;
  private readonly panels: Panel[];
  private readonly slider: HTMLInputElement;
  private readonly play = button("Play", "play", () => this.toggle(), "sw-primary");
  private readonly showAll = button("Show all", "all", () => this.show(this.whole));
  private readonly position = h("span", { class: "sw-trace-position" });
  private readonly problem = h("p", { role: "status", class: "sw-sink-failure", hidden: true });
  private readonly unwatch: () => void;
  private embedding = Promise.resolve();
  private frame = 0;
  private playing = 0;

  constructor(
    private readonly whole: Whole,
    library: Promise<Library>,
  ) {
    this.viewport = { x: whole.x, y: whole.y };
    this.tick = this.last = Math.max(...whole.scenes.map((scene) => scene.last));
    this.panels = whole.scenes.map((scene) => new Panel(whole, scene, this));
    const oninput = () => this.jump(this.slider.valueAsNumber);
    this.slider = h("input", { type: "range", min: 0, max: this.last, "aria-label": "Arrival", oninput });
    const row = (part: "head" | "area" | "legend" | "texts") =>
      h("div", { class: "sw-trace-row" }, ...this.panels.map((panel) => panel[part]));
    const controls = h(
      "div",
      { class: "sw-row sw-trace-controls" },
      this.play,
      this.slider,
      this.position,
      this.showAll,
    );
    const parts = [row("head"), this.problem, row("area"), row("legend"), controls, row("texts")];
    // The last two classes keep MathJax from reading $$ in an item.
    this.element = h(
      "div",
      { class: "sw-theme sw-sink sw-trace tex2jax_ignore mathjax_ignore", tabindex: "-1" },
      ...parts,
    );
    this.element.addEventListener("keydown", (event) => this.pressed(event));
    keepKeys(this.element);
    this.unwatch = watchLook(this.element, () => {
      this.embedding = this.embedding.then(() => this.embed(library));
    });
  }

  show({ x, y }: Viewport): void {
    const isNear = (one: number[], other: number[]) =>
      one.every((end, place) => Math.abs(end - other[place]) <= (one[1] - one[0]) * 1e-4);
    if (isNear(x, this.viewport.x) && isNear(y, this.viewport.y)) return;
    this.viewport = isNear(x, this.whole.x) && isNear(y, this.whole.y) ? this.whole : { x, y };
    for (const panel of this.panels) panel.moveTo(this.viewport);
    this.redraw();
  }

  redraw(): void {
    this.frame ||= requestAnimationFrame(() => {
      this.frame = 0;
      const { ending } = this.whole.scenes.find((scene) => scene.last === this.last) ?? this.whole.scenes[0];
      const position =
        this.tick < this.last ? `item ${count(this.tick)} of ${count(this.last - 1)}` : `at the ${ending}`;
      this.slider.valueAsNumber = this.tick;
      setAttribute(this.slider, "aria-valuetext", position);
      setText(this.position, position);
      setVisible(this.showAll, this.viewport.x !== this.whole.x);
      for (const panel of this.panels) panel.draw();
    });
  }

  chooseBeside(panel: Panel, mark: Mark): void {
    for (const other of this.panels) if (other !== panel) other.chooseLike(mark);
  }

  close(): void {
    this.unwatch();
    this.pause();
    void this.embedding.then(() => {
      cancelAnimationFrame(this.frame);
      for (const panel of this.panels) panel.close();
    });
  }

  private async embed(library: Promise<Library>): Promise<void> {
    try {
      for (const panel of this.panels) await panel.embed(await library, this.element);
      this.redraw();
    } catch (error) {
      setText(this.problem, `The trace cannot be drawn: ${error}`);
      setVisible(this.problem, true);
    }
  }

  private pressed(event: KeyboardEvent): void {
    const target = event.target as Element;
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    if (target.matches("select")) return;
    const tick = { ArrowLeft: this.tick - 1, ArrowRight: this.tick + 1, Home: 0, End: this.last }[event.key];
    if (tick !== undefined) this.jump(tick);
    else if (event.key === " " && !target.matches("button")) this.toggle();
    else if (event.key === "Escape") for (const panel of this.panels) panel.choose([]);
    else return;
    event.preventDefault();
  }

  private jump(tick: number): void {
    this.pause();
    this.goTo(tick);
  }

  /** Go to an arrival. After a zoom, the figure follows it. */
  private goTo(tick: number): void {
    this.tick = Math.max(0, Math.min(this.last, tick));
    const [scene] = this.whole.scenes;
    const item = this.tick < scene.last ? scene.marks[this.tick - 1] : undefined;
    const isOutside = ({ x }: Mark) => x < this.viewport.x[0] || x > this.viewport.x[1];
    if (item && isOutside(item)) this.show(including(this.viewport, item));
    this.redraw();
  }

  private toggle(): void {
    if (this.playing) {
      this.pause();
      return;
    }
    const { x } = this.viewport;
    let position = this.tick < this.last ? this.tick + 1 : Math.max(1, Math.ceil(x[0]));
    let before = performance.now();
    const advance = () => {
      const now = performance.now();
      const [low, high] = this.viewport.x;
      position += (Math.min(now - before, 250) / 1000) * Math.max(1 / SECONDS_EACH, (high - low) / SECONDS);
      before = now;
      if (Math.floor(position) !== this.tick) this.goTo(Math.floor(position));
      this.playing = requestAnimationFrame(advance);
      if (this.tick === this.last) this.pause();
    };
    setText(this.play, "Pause");
    advance();
  }

  private pause(): void {
    cancelAnimationFrame(this.playing);
    this.playing = 0;
    setText(this.play, "Play");
  }
}
