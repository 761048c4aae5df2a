// A table that can be sorted and filtered. Only the rows that can be seen are in the page.

import "./table.css";
import { h, setAttribute, setLongText, setStyle, setText, setVisible } from "../console/parts/dom.js";
import { count } from "../console/parts/format.js";
import { focusedElement } from "./shadow.js";

const ROW = 26; // pixels, as in table.css
const SPARE = 2; // rows beyond each end, so that scrolling shows no gap
const TEXT_WIDTH = 120; // the least that a column without a width gets

type Value = string | number | null | undefined;

export interface Cell<Row> {
  element: Element;
  update(row: Row): void;
}

export interface Column<Row> {
  title: string;
  /** What the rows are sorted by. Null and NaN come last. */
  value(row: Row): Value;
  /** What is shown and searched; by default the value. */
  text?(row: Row): string;
  /** Make what is shown in place of the text. A cell is used again for other rows. */
  cell?(): Cell<Row>;
  trouble?(row: Row): boolean;
  /** Numbers stand on the right, are sorted largest first, and are not searched. */
  numeric?: boolean;
  hint?: string;
  /** In pixels. Columns without one share the rest. */
  width?: number;
  /** Of a column without a width: the pixels that it needs. */
  least?: number;
  /** Whether the rows under a row fill it too. */
  under?: boolean;
}

export interface Order {
  column: number;
  descending: boolean;
}

export interface TableOptions<Row> {
  label: string;
  columns: Column<Row>[];
  /** How many rows are seen at once; by default 12. */
  visibleRows?: number;
  /** False leaves out the filter. */
  filter?: boolean;
  /** Shown next to the filter. */
  note?: Element;
  /** Shown if there are no rows. */
  empty?: string;
  order?: Order;
  /** Called for a click on a row, and for Enter on the row that the arrow keys have reached. */
  onSelect?(row: Row): void;
  /** True lets the arrow keys reach the rows and their links even without `onSelect`. */
  hasLinks?: boolean;
  selected?(row: Row): boolean;
  trouble?(row: Row): boolean;
  /** The rows that stay under a row, however the table is sorted and filtered. */
  under?(row: Row): Row[];
  /** A text that takes the place of all cells of a row but the first; "" for none. */
  across?(row: Row): string;
}

const collator = new Intl.Collator("en", { numeric: true });

function isKnown(value: Value): boolean {
  return value !== null && value !== undefined && !Number.isNaN(value);
}

function textOf<Row>(column: Column<Row>, row: Row): string {
  if (column.text) return column.text(row);
  const value = column.value(row);
  if (!isKnown(value)) return "–";
  return Number.isInteger(value) ? count(Number(value)) : String(value);
}

/** Return the rows that have all words of `filter`, in this order. */
export function arranged<Row>(
  rows: readonly Row[],
  columns: Column<Row>[],
  filter: string,
  order?: Order,
): readonly Row[] {
  const words = filter.toLowerCase().split(/\s+/).filter(Boolean);
  const matches = (row: Row) => {
    const text = columns.map((column) => (column.numeric ? "" : textOf(column, row).toLowerCase())).join(" ");
    return words.every((word) => text.includes(word));
  };
  const found = words.length ? rows.filter(matches) : rows;
  if (!order) return found;
  const compare = (a: Value, b: Value) => {
    if (!isKnown(a) || !isKnown(b)) return Number(isKnown(b)) - Number(isKnown(a));
    const rising = typeof a === "number" && typeof b === "number" ? a - b : collator.compare(String(a), String(b));
    return order.descending ? -rising : rising;
  };
  return found
    .map((row) => ({ row, value: columns[order.column].value(row) }))
    .sort((a, b) => compare(a.value, b.value))
    .map(({ row }) => row);
}

/** Cells that show a share from 0 to 1 as a bar. */
export function barCell<Row>(share: (row: Row) => number): () => Cell<Row> {
  return () => {
    const fill = h("span", { class: "sw-barfill" });
    const update = (row: Row) =>
      setStyle(fill, "width", `${(Math.max(0, Math.min(1, share(row) || 0)) * 100).toFixed(1)}%`);
    return { element: h("span", { class: "sw-bar" }, fill), update };
  };
}

export class Table<Row> {
  readonly element: HTMLElement;
  private readonly body = h("tbody", { onkeydown: (event: KeyboardEvent) => this.onKey(event) });
  private readonly none = h("p", { class: "sw-table-none" });
  private readonly counter = h("span", { class: "sw-table-count" });
  private readonly filter: HTMLInputElement;
  private readonly head = h("tr", { "aria-rowindex": 1 });
  private columns: Column<Row>[] = [];
  private readonly table: HTMLElement;
  private readonly sheet: HTMLElement;
  private readonly scroll: HTMLElement;
  private readonly visibleRows: number;
  private readonly lines: { element: HTMLElement; update(row: Row): void }[] = [];
  private rows: readonly Row[] = [];
  private shown: readonly Row[] = [];
  private tops = new Set<Row>();
  private order?: Order;
  /** Kept from the last scroll event, because reading it makes the browser lay out the page. */
  private scrolled = 0;
  private first = 0;

  constructor(private readonly options: TableOptions<Row>) {
    const { label, columns, note, filter = true, visibleRows = 12, order } = options;
    this.visibleRows = visibleRows;
    this.filter = h("input", {
      type: "search",
      class: "sw-input",
      placeholder: "Filter",
      "aria-label": `Filter ${label}`,
      oninput: () => this.rearrange(),
    });
    this.table = h("table", { "aria-label": label }, h("thead", {}, this.head), this.body);
    this.setColumns(columns);
    this.order = order;
    this.sheet = h("div", {}, this.table);
    this.scroll = h(
      "div",
      { class: "sw-scroll", style: `max-height: ${(visibleRows + 1) * ROW}px`, onscroll: () => this.onScroll() },
      this.sheet,
    );
    this.element = h(
      "div",
      { class: "sw-table" },
      filter && h("div", { class: "sw-table-tools" }, this.filter, this.counter, note),
      this.scroll,
      this.none,
    );
  }

  /** The filter and the scrolled place stay, and so does the order if its column does. */
  setColumns(columns: Column<Row>[]): void {
    if (this.order && columns[this.order.column]?.title !== this.columns[this.order.column].title)
      this.order = undefined;
    this.columns = columns;
    // Without a place for the focus, the next key would reach the notebook.
    if (this.table.contains(focusedElement())) this.filter.focus({ preventScroll: true });
    const heads = columns.map(({ title, numeric, hint, width }, i) =>
      h(
        "th",
        { scope: "col", class: numeric && "sw-number", style: width && `width: ${width}px` },
        h("button", { type: "button", class: "sw-short", title: hint ?? title, onclick: () => this.sortBy(i) }, title),
      ),
    );
    this.head.replaceChildren(...heads);
    const width = columns.reduce((all, column) => all + (column.width ?? column.least ?? TEXT_WIDTH), 0);
    this.table.style.minWidth = `${width}px`;
    for (const { element } of this.lines.splice(0)) element.remove();
  }

  update(rows: readonly Row[] = this.rows): void {
    const { under, empty = "There are no rows." } = this.options;
    this.rows = rows;
    const found = arranged(rows, this.columns, this.filter.value, this.order);
    if (under) this.tops = new Set(found);
    this.shown = under ? found.flatMap((row) => [row, ...under(row)]) : found;
    const direction = this.order?.descending ? "descending" : "ascending";
    for (const [i, head] of [...this.head.children].entries())
      setAttribute(head, "aria-sort", i === this.order?.column && direction);
    setAttribute(this.table, "aria-rowcount", this.shown.length + 1);
    setText(this.counter, this.filter.value ? `${found.length} of ${rows.length}` : "");
    setText(this.none, rows.length ? "No row matches the filter." : empty);
    setVisible(this.none, !this.shown.length);
    this.draw();
  }

  /** A third click on a column brings back the order in which the rows were given. */
  private sortBy(column: number): void {
    const descending = Boolean(this.columns[column].numeric);
    if (this.order?.column !== column) this.order = { column, descending };
    else this.order = this.order.descending === descending ? { column, descending: !descending } : undefined;
    this.rearrange();
  }

  private rearrange(): void {
    this.scroll.scrollTop = this.scrolled = 0;
    this.update();
  }

  private onScroll(): void {
    this.scrolled = this.scroll.scrollTop;
    this.draw();
  }

  private draw(): void {
    const { lines, shown } = this;
    if (this.scrolled) this.scrolled = this.scroll.scrollTop; // a table that was moved in the page is at its top, without an event
    const length = Math.min(shown.length, this.visibleRows + 2 * SPARE);
    const top = Math.floor(this.scrolled / ROW);
    this.first = Math.max(0, Math.min(top - SPARE, shown.length - length));
    while (lines.length < length) lines.push(this.addLine(lines.length));
    for (const { element } of lines.splice(length)) element.remove();
    setStyle(this.sheet, "padding", `${this.first * ROW}px 0 ${(shown.length - this.first - length) * ROW}px`);
    for (const [i, { element, update }] of lines.entries()) {
      setAttribute(element, "aria-rowindex", this.first + i + 2);
      if (this.options.onSelect || this.options.hasLinks)
        setAttribute(element, "tabindex", this.first + i === top ? 0 : -1);
      update(shown[this.first + i]);
    }
  }

  private addLine(place: number) {
    const { onSelect, selected, trouble, under, across } = this.options;
    const wide = h("td", { colspan: this.columns.length - 1 });
    const cells = this.columns.map((column, i) => {
      const inner = column.cell?.();
      const tag = i === 0 ? "th" : "td";
      const scope = i === 0 && "row";
      return { column, inner, box: h(tag, { scope, class: column.numeric && "sw-number" }, inner?.element) };
    });
    const element = h(
      "tr",
      { onclick: () => onSelect?.(this.shown[this.first + place]) },
      ...cells.map(({ box }) => box),
    );
    this.body.append(element);
    const update = (row: Row) => {
      setAttribute(element, "aria-current", selected?.(row) && "true");
      setAttribute(element, "data-trouble", trouble?.(row));
      const isUnder = Boolean(under) && !this.tops.has(row);
      const said = across?.(row) ?? "";
      setAttribute(element, "data-under", isUnder);
      setLongText(wide, said);
      if (Boolean(said) !== Boolean(wide.parentNode)) {
        for (const box of [...element.children].slice(1)) box.remove();
        element.append(...(said ? [wide] : cells.slice(1).map(({ box }) => box)));
      }
      for (const { column, inner, box } of said ? cells.slice(0, 1) : cells) {
        const isBlank = isUnder && !column.under;
        if (inner) setAttribute(inner.element, "hidden", isBlank);
        if (!inner) setLongText(box, isBlank ? "" : textOf(column, row));
        else if (!isBlank) inner.update(row);
        setAttribute(box, "data-trouble", !isBlank && column.trouble?.(row));
      }
    };
    return { element, update };
  }

  private onKey(event: KeyboardEvent): void {
    const place = this.lines.findIndex(({ element }) => stopsIn(element).includes(event.target as HTMLElement));
    if (place < 0) return;
    const page = this.visibleRows;
    const move = { ArrowUp: -1, ArrowDown: 1, PageUp: -page, PageDown: page, Home: -Infinity, End: Infinity }[
      event.key
    ];
    const sideways = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    const beside = sideways && besideFocus(this.lines[place].element, sideways);
    if (move) this.focus(Math.max(0, Math.min(this.shown.length - 1, this.first + place + move)));
    else if (beside) beside.focus();
    else if (event.key === "Enter" || event.key === " ")
      (event.target as HTMLElement).closest<HTMLElement>("button, tr")?.click();
    else return;
    event.preventDefault();
  }

  private focus(index: number): void {
    this.scroll.scrollTop = Math.min(index * ROW, Math.max(this.scrolled, (index + 1 - this.visibleRows) * ROW));
    this.onScroll();
    this.lines[index - this.first].element.focus();
  }
}

/** A row, its buttons and its links, in the order in which the arrow keys reach them. */
function stopsIn(row: HTMLElement): HTMLElement[] {
  return [row, ...row.querySelectorAll<HTMLElement>("[role=link], button[tabindex]:not([hidden])")];
}

function besideFocus(row: HTMLElement, step: number): HTMLElement | undefined {
  const stops = stopsIn(row);
  return stops[stops.indexOf(focusedElement() as HTMLElement) + step];
}
