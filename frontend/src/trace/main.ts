// The picture of a trace, as a widget and in a saved page.

import "../shared/theme.css";
import "../sink/frame.css";
import "../chart/chart.css";
import "./trace.css";
import { type Delivery, type Library, library } from "../chart/bokeh.js";
import { keepReceiving, type Managed } from "../shared/comm.js";
import type { Model } from "../sink/lease.js";
import { unpack } from "./scene.js";
import { View } from "./view.js";

interface TraceModel extends Model<Delivery> {
  get(name: "_scenes" | "_bokeh"): string;
}

/** Show the scenes in an element. The result removes them. */
export function show(parent: HTMLElement, scenes: string, bokeh: Promise<Library>): () => void {
  const view = new View(unpack(scenes), bokeh);
  parent.append(view.element);
  return () => view.close();
}

async function render({ model, el }: { model: TraceModel & Managed; el: HTMLElement }): Promise<() => void> {
  await keepReceiving(model);
  return show(el, model.get("_scenes"), library(model, model.get("_bokeh")));
}

export default { render };
