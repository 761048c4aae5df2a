// One chart in the page: its heading, what it leaves out, and its figure.

import { h, keepKeys, setStyle, setText, setVisible } from "../console/parts/dom.js";
import { type Trouble, TroubleLines } from "../sink/trouble.js";
import type { Delivery, Library } from "./bokeh.js";
import { type Described, Figure, type Zoom } from "./figure.js";
import { floats, Marks } from "./marks.js";
import { lookOf, watchLook } from "./theme.js";

export interface About {
  name: string;
  kind: string;
  bokeh: string;
  height: number | null;
}

export interface Answer extends Delivery {
  view?: string;
  /** Counts the answers to a view. The first has all marks, and each later one what has changed. */
  number?: number;
  figure?: Described;
  rows?: number;
  /** How many rows there are, while the kernel has not read them all. */
  of?: number | null;
  labels?: string[];
  note?: string;
  problem?: string;
  trouble?: Trouble;
  ended?: boolean;
  rest?: number | null;
  /** Whether the kernel has more points for a smaller range. */
  detail?: boolean;
  /** Says to all views of an ended run that the figure has changed, or that another run continues it. */
  stale?: boolean;
}

const SETTLE = 250;
/** Milliseconds of rest for each one of drawing, so that charts leave a slow page time for its cells. */
const REST = 6;
const LONGEST_REST = 3000;

const pause = (milliseconds: number) => new Promise((resolve) => setTimeout(resolve, milliseconds));

export class View {
  readonly element: HTMLElement;
  query: { zoom: Zoom; asked: number } = { zoom: null, asked: 0 };
  private readonly extent = h("span");
  private readonly state = h("span", { class: "sw-sink-state" }, "reading…");
  private readonly problem = h("p", { role: "status", class: "sw-chart-problem", hidden: true });
  private readonly note = h("p", { class: "sw-chart-note", hidden: true });
  private readonly trouble = new TroubleLines();
  private readonly area: HTMLElement;
  private readonly marks = new Marks();
  private answer: Answer = {};
  private expected = 0;
  private described?: Described;
  private figure?: Figure;
  private busy = false;
  private owed = false;
  private closed = false;
  private settling?: ReturnType<typeof setTimeout>;
  private readonly unwatch: () => void;

  constructor(
    about: About,
    private readonly library: () => Promise<Library>,
    private readonly onQuery: () => void,
  ) {
    this.area = h("div", { class: "sw-chart-area", role: "group", "aria-label": `Chart of ${about.name}` });
    setStyle(this.area, "min-height", `${about.height ?? 0}px`);
    const title = [h("strong", { title: about.name }, about.name), h("span", {}, about.kind), this.extent, this.state];
    const top = h("div", { class: "sw-sink-top" }, ...title);
    const parts = [top, ...this.trouble.elements, this.problem, this.area, this.note];
    this.element = h("div", { class: "sw-theme sw-sink sw-chart", tabindex: "-1" }, ...parts);
    keepKeys(this.element);
    this.unwatch = watchLook(this.element, () => this.followTheme());
  }

  show(answer: Answer, buffers: DataView[]): void {
    if (answer.number === undefined) {
      this.complain(answer.problem ?? "");
    } else if (answer.number !== 0 && answer.number !== this.expected) {
      this.askForAll();
    } else {
      if (answer.number === 0) this.marks.clear();
      this.expected = answer.number + 1;
      this.marks.apply(floats(buffers[0]), floats(buffers[1]));
      this.answer = answer;
      this.trouble.show(answer.trouble ?? {});
      this.described = answer.figure ?? this.described;
      void this.draw();
    }
  }

  complain(problem: string): void {
    setText(this.problem, problem);
    setVisible(this.problem, Boolean(problem));
    if (problem) setText(this.state, this.answer.ended ? this.trouble.end : "not live");
  }

  close(): void {
    this.closed = true;
    clearTimeout(this.settling);
    this.unwatch();
    this.figure?.remove();
  }

  /** An answer was lost, such as while the connection was down. */
  private askForAll(): void {
    if (this.expected < 0) return;
    this.expected = -1;
    this.query = { ...this.query, asked: this.query.asked + 1 };
    this.onQuery();
  }

  /** Draw the newest answer. Answers that arrive while a figure is made, or in the rest after it, are drawn together. */
  private async draw(): Promise<void> {
    this.owed = true;
    if (this.busy) return;
    this.busy = true;
    while (this.owed && !this.closed) {
      await this.drawNewest();
      // Bokeh paints in the next frame, so the timer after that frame shows what drawing has cost.
      const began = await new Promise<number>((resolve) => requestAnimationFrame(resolve));
      await pause(0);
      await pause(Math.min(LONGEST_REST, REST * (performance.now() - began)));
    }
    this.busy = false;
  }

  private async drawNewest(): Promise<void> {
    this.owed = false;
    try {
      while (this.described && !this.closed && this.needsFigure(this.described)) {
        const bokeh = await this.library();
        const next = await Figure.embed(bokeh, this.described, lookOf(this.element), this.area);
        next.replace(this.figure);
        next.onZoom(() => this.zoomed());
        this.figure = next;
        if (this.closed) next.remove();
      }
      if (this.closed) return;
      this.figure?.draw(this.marks, this.answer.labels ?? []);
      this.describe(this.answer);
      this.zoomed();
    } catch (error) {
      this.complain(`The chart cannot be drawn: ${error}`);
    }
  }

  private followTheme(): void {
    if (this.figure && this.described && this.needsFigure(this.described)) void this.draw();
  }

  /** An output that is out of the page, such as in a long notebook, has no colours to go by. */
  private needsFigure(described: Described): boolean {
    return !this.figure || (this.element.isConnected && !this.figure.is(described, lookOf(this.element)));
  }

  private stateText({ ended, of, rest }: Answer): string {
    if (ended) return this.trouble.end;
    if (of) return "reading…";
    return rest ? `updated about every ${rest} s` : "live";
  }

  private describe(answer: Answer): void {
    const { note = "", problem = "", detail } = answer;
    setText(this.extent, extentText(answer));
    setText(this.state, this.stateText(answer));
    setText(this.note, detail && !this.query.zoom ? `${note} Zoom in to see more.` : note);
    setVisible(this.note, Boolean(note));
    this.area.style.minHeight = "";
    this.complain(problem);
  }

  /** Ask for the points of the range that is seen, once it has come to rest. */
  private zoomed(): void {
    const wanted = () => {
      if (!this.answer.detail) return null;
      return this.figure?.zoom ?? null;
    };
    if (String(wanted()) === String(this.query.zoom)) return;
    this.settling ??= setTimeout(() => {
      this.settling = undefined;
      this.query = { ...this.query, zoom: wanted() };
      this.onQuery();
    }, SETTLE);
  }
}

function extentText({ rows = 0, of, ended }: Answer): string {
  const read = rows.toLocaleString("en-US");
  if (of) return `${read} of ${of.toLocaleString("en-US")} rows`;
  if (rows === 1) return "1 row";
  if (rows) return `${read} rows`;
  return ended ? "no rows" : "no rows yet";
}
