// One table in the page, with its title and its controls.

import { h, keepKeys, setAttribute, setText, setVisible } from "../console/parts/dom.js";
import { Grid } from "./grid.js";
import { type Answer, extent, type Page, type Query, sortedBy, turned } from "./query.js";
import { TroubleLines } from "./trouble.js";

export interface About {
  name: string;
  kind: string;
  query: Query;
}

export class View {
  readonly element: HTMLElement;
  query: Query;
  private total = 0;
  private ended = false;
  private choices: string[] = [];
  private readonly grid: Grid;
  private readonly extent = h("span");
  private readonly state = h("span", { class: "sw-sink-state" }, "reading…");
  private readonly note = h("p", { role: "status", hidden: true });
  private readonly trouble = new TroubleLines();
  private readonly bars = h("select");
  private readonly chooser = h("label", { hidden: true }, "Bars", this.bars);
  private readonly previous = this.turner("Previous rows", "‹", -1);
  private readonly next = this.turner("Next rows", "›", 1);

  constructor(
    about: About,
    private readonly onQuery: () => void,
  ) {
    this.query = about.query;
    this.grid = new Grid(`Rows of ${about.name}`, (column) => this.ask(sortedBy(this.query, column)));
    this.bars.addEventListener("change", () => this.ask({ ...this.query, bars: this.bars.value || null }));
    const title = [h("strong", { title: about.name }, about.name), h("span", {}, about.kind), this.extent, this.state];
    const top = h("div", { class: "sw-sink-top" }, ...title, this.chooser, this.previous, this.next);
    const parts = [top, ...this.trouble.elements, this.note, this.grid.element];
    this.element = h("div", { class: "sw-theme sw-sink", tabindex: "-1" }, ...parts);
    keepKeys(this.element);
  }

  show({ page, query, ended, released, problem, rest, trouble }: Answer): void {
    if (trouble) this.trouble.show(trouble);
    this.ended = ended ?? this.ended;
    if (released && query) this.query = query;
    const live = rest ? `updated about every ${rest} s` : "live";
    if (this.ended) setText(this.state, this.trouble.end);
    else setText(this.state, problem ? "not live" : live);
    setText(this.note, problem ?? page?.note ?? "");
    setVisible(this.note, Boolean(problem ?? page?.note));
    if (!page || !query) return;
    this.total = page.total;
    setText(this.extent, extent(page, query));
    for (const button of [this.previous, this.next]) setVisible(button, page.total > query.rows);
    // A disabled button would lose the focus to the notebook.
    setAttribute(this.previous, "aria-disabled", String(query.start === 0));
    setAttribute(this.next, "aria-disabled", String(query.start + query.rows >= page.total));
    this.offerBars(page);
    setVisible(this.grid.element, page.total > 0);
    this.grid.show(page, query);
  }

  private offerBars(page: Page): void {
    const { bars } = this.query;
    const names = page.columns.filter((column) => column.numbers).map((column) => column.name);
    if (bars !== null && !names.includes(bars)) names.push(bars);
    if (String(names) !== String(this.choices)) {
      this.choices = names;
      this.bars.replaceChildren(...["", ...names].map((name) => h("option", { value: name }, name || "none")));
    }
    if (this.bars.value !== (bars ?? "")) this.bars.value = bars ?? "";
    setVisible(this.chooser, names.length > 0 && page.total > 1);
  }

  private turner(label: string, sign: string, pages: number): HTMLElement {
    const onclick = () => this.ask(turned(this.query, pages, this.total));
    return h("button", { type: "button", "aria-label": label, title: label, hidden: true, onclick }, sign);
  }

  private ask(query: Query): void {
    if (JSON.stringify(query) === JSON.stringify(this.query)) return;
    this.query = query;
    setText(this.state, "reading…");
    this.onQuery();
  }
}
