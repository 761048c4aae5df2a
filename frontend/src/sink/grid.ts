// The rows of a table. Each keeps its element, and slides to its new place when its rank changes.

import { h, setAttribute, setStyle, setText } from "../console/parts/dom.js";
import type { Column, Page, Query, Row } from "./query.js";

const SLIDE = { duration: 350, easing: "ease-in-out" };
const FADE = { duration: 3000, easing: "ease-in" };

interface Line {
  element: HTMLElement;
  place: HTMLElement;
  arrow: HTMLElement;
  cells: HTMLElement[];
  bar: HTMLElement;
  index: number;
}

export class Grid {
  readonly element: HTMLElement;
  private readonly head: HTMLElement = h("tr");
  private readonly body: HTMLElement = h("tbody");
  private headings = new Map<string | null, HTMLElement>();
  private lines = new Map<string, Line>();
  private shape = "";
  private order = "";

  constructor(
    label: string,
    private readonly onSort: (column: Column | null) => void,
  ) {
    const table = h("table", { "aria-label": label }, h("thead", {}, this.head), this.body);
    this.element = h("div", { class: "sw-sink-scroll" }, table);
  }

  show(page: Page, query: Query): void {
    const shape = JSON.stringify([page.columns, query.bars]);
    if (shape !== this.shape) this.reshape(page.columns, query.bars);
    const way = query.descending ? "descending" : "ascending";
    for (const [name, heading] of this.headings) setAttribute(heading, "aria-sort", name === query.sort ? way : null);

    const drawn = page.columns.findIndex((column) => column.name === query.bars);
    setStyle(this.body, "--sw-digits", String(Math.max(6, ...page.rows.map((row) => row.cells[drawn]?.length ?? 0))));

    const order = JSON.stringify([query.sort, way, query.start]);
    const before = this.lines;
    this.lines = new Map();
    const ids = new Set(page.rows.map((row) => row.id));
    for (const [id, line] of before) if (!ids.has(id)) line.element.remove();
    page.rows.forEach((row, index) => {
      const line = before.get(row.id) ?? newLine(page.columns, query.bars, index);
      this.lines.set(row.id, line);
      const there = this.body.children[index] ?? null;
      if (there !== line.element) this.body.insertBefore(line.element, there);
      move(line, index, order === this.order && line.place.textContent !== placeOf(row));
      fill(line, row);
    });
    this.shape = shape;
    this.order = order;
  }

  private reshape(columns: Column[], bars: string | null): void {
    const focused = [...this.headings].find(([, heading]) => heading.matches(":focus-within"));
    this.headings = new Map([null, ...columns].map((column) => [column?.name ?? null, this.heading(column, bars)]));
    this.head.replaceChildren(...this.headings.values());
    this.body.replaceChildren();
    this.lines.clear();
    // Without the focus in the table, the next key would go to the notebook.
    if (focused) (this.headings.get(focused[0]) ?? this.head).querySelector("button")?.focus();
  }

  private heading(column: Column | null, bars: string | null): HTMLElement {
    const title = column ? `Sort by ${column.name}` : "Show the rows in the node's own order";
    const button = h("button", { type: "button", title, onclick: () => this.onSort(column) }, column?.name ?? "#");
    return h("th", { scope: "col", class: column ? kindOf(column, bars) : "sw-sink-place" }, button);
  }
}

function kindOf(column: Column, bars: string | null): string {
  if (column.name === bars) return "sw-sink-bars";
  return column.numbers ? "sw-sink-number" : "sw-sink-text";
}

function placeOf(row: Row): string {
  return row.place.toLocaleString("en-US");
}

function newLine(columns: Column[], bars: string | null, index: number): Line {
  const place = h("span");
  const bar = h("span", { class: "sw-sink-bar" });
  const arrow = h("span", { class: "sw-sink-arrow", "aria-hidden": "true" });
  const cells = columns.map(() => h("span", { class: "sw-sink-value" }));
  const track = h("span", { class: "sw-sink-track" }, bar);
  const filled = columns.map((column, i) =>
    h("td", { class: kindOf(column, bars) }, column.name === bars ? h("div", {}, cells[i], track) : cells[i]),
  );
  const element = h("tr", {}, h("td", { class: "sw-sink-place" }, place, arrow), ...filled);
  return { element, place, arrow, cells, bar, index };
}

function fill(line: Line, row: Row): void {
  setText(line.place, placeOf(row));
  row.cells.forEach((text, i) => {
    setText(line.cells[i], text);
    setAttribute(line.cells[i], "title", row.exact[i] ?? text);
  });
  const { style } = line.bar;
  const [left, width] = (row.bar ?? [0, 0]).map((percent) => `${percent}%`);
  if (left === style.left && width === style.width) return;
  // A CSS transition would be cancelled when the row changes its place.
  if (style.left) slide(line.bar, { left: [style.left, left], width: [style.width, width] });
  Object.assign(style, { left, width });
}

function slide(element: HTMLElement, frames: PropertyIndexedKeyframes): void {
  if (!matchMedia("(prefers-reduced-motion: reduce)").matches) element.animate(frames, SLIDE);
}

// All rows are equally high, so a slide needs no measuring. Only a change of rank gets an arrow, not a new sort order.
function move(line: Line, index: number, ranked: boolean): void {
  const risen = line.index - index;
  line.index = index;
  if (!risen) return;
  slide(line.element, { transform: [`translateY(${100 * risen}%)`, "none"] });
  const way = risen > 0 ? "up" : "down";
  setAttribute(line.arrow, "data-moved", ranked ? way : null);
  if (ranked) line.arrow.animate({ opacity: [1, 0] }, FADE);
}
