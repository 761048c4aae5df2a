// One Bokeh figure in the page. A new style or theme makes another, which takes over the zoom and the hidden series.

import { h } from "../console/parts/dom.js";
import type { Library, Part } from "./bokeh.js";
import type { Marks } from "./marks.js";
import { type Look, themed } from "./theme.js";

export interface Described {
  version: number;
  item: object;
  /** The id of each series' data source. */
  sources: string[];
  kind: string | null;
}

export type Zoom = [low: number, high: number] | null;

const LETTER = 7;

export class Figure {
  readonly plot: Part;
  readonly view: Part;
  private readonly shownAtFirst: Part[];
  private labels?: string[];

  private constructor(
    private readonly bokeh: Library,
    private readonly described: Described,
    private readonly look: Look,
    private readonly element: HTMLElement,
    private readonly views: Part,
  ) {
    this.view = views.roots.find((view: Part) => view.model.x_range);
    this.plot = this.view.model;
    this.shownAtFirst = this.plot.renderers.filter((renderer: Part) => renderer.visible);
    Object.assign(element, { plot: this.plot }); // for tests, and for a look in the browser's console
  }

  /** Make a figure that is not seen until `replace` is called. */
  static async embed(bokeh: Library, described: Described, look: Look, parent: HTMLElement): Promise<Figure> {
    const element = h("div", { class: "sw-chart-figure sw-chart-next" });
    parent.append(element);
    try {
      const views = await bokeh.embed.embed_item(themed(described.item, look), element);
      return new Figure(bokeh, described, look, element, views);
    } catch (error) {
      element.remove();
      throw error;
    }
  }

  is(described: Described, look: Look): boolean {
    return described.version === this.described.version && JSON.stringify(look) === JSON.stringify(this.look);
  }

  /** The range of x that somebody has chosen. */
  get zoom(): Zoom {
    const { start, end, have_updated_interactively, type } = this.plot.x_range;
    const chosen = have_updated_interactively || type !== "DataRange1d" || this.fixed;
    return chosen && Number.isFinite(start + end) ? [Math.min(start, end), Math.max(start, end)] : null;
  }

  private get fixed(): boolean {
    const { _initial_start, _initial_end } = this.plot.x_range;
    return Number.isFinite(_initial_start) && Number.isFinite(_initial_end);
  }

  onZoom(listener: () => void): void {
    this.plot.x_range.change.connect(listener);
  }

  replace(old: Figure | undefined): void {
    if (old) {
      for (const name of ["x_range", "y_range"]) {
        const { start, end, have_updated_interactively } = old.plot[name];
        if (!have_updated_interactively) continue;
        this.plot[name].have_updated_interactively = true;
        this.plot[name].setv({ start, end });
      }
      for (const { id } of old.shownAtFirst.filter((renderer) => !renderer.visible)) {
        this.plot.document.get_model_by_id(id)?.setv({ visible: false });
      }
      old.remove();
    }
    this.element.classList.remove("sw-chart-next");
  }

  /** Draw the series that have changed, or all of them if the figure or the labels are new. */
  draw(marks: Marks, labels: string[]): void {
    const changed = marks.takeChanged();
    const all = JSON.stringify(labels) !== JSON.stringify(this.labels);
    if (all) this.label(labels);
    this.described.sources.forEach((id, series) => {
      const source = this.plot.document.get_model_by_id(id);
      if (source && (all || changed.has(series))) source.data = marks.columns(series, this.described.kind, labels);
    });
  }

  remove(): void {
    const { document } = this.plot;
    for (const view of [...this.views.roots]) view.remove();
    const place = this.bokeh.documents.indexOf(document);
    if (place >= 0) this.bokeh.documents.splice(place, 1);
    this.element.remove();
  }

  private label(labels: string[]): void {
    this.labels = labels;
    const axis = this.plot.below.find((part: Part) => part.formatter?.name === "labels");
    if (!axis) return;
    axis.formatter.args = { labels };
    if (axis.ticker.name === "places") axis.ticker.ticks = labels.map((_, place) => place);
    const needed = Math.max(0, ...labels.map((label) => label.length + 1)) * LETTER * labels.length;
    axis.major_label_orientation = needed > this.element.clientWidth - 180 ? Math.PI / 4 : "horizontal";
  }
}
