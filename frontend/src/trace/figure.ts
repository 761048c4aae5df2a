// The empty Bokeh figure of a trace, as the JSON that Python's Bokeh would write. layers.ts has what goes into it.

import type { Described } from "../chart/figure.js";
import type { Range, Scene, Whole } from "./scene.js";

/** The glyph of each layer, from the back to the front, and the columns that it reads. */
export const LAYERS = {
  bands: ["Quad", "left right bottom top fill_color fill_alpha line_color line_alpha"],
  lines: ["MultiLine", "xs ys line_color line_alpha line_width line_dash"],
  marks: ["Scatter", "x y marker size fill_color fill_alpha line_color line_alpha line_width"],
  labels: ["Text", "x y text x_offset y_offset text_color text_alpha background_fill_color"],
} as const;
export const LABEL_SIZE = 12;
export const heightOf = (whole: Whole) => (whole.scale ? 380 : 110 + 50 * Object.keys(whole.lanes).length);

const TICK_CODE = `
if (tick === last) return ending;
if (tick < 1 || tick > last) return "";
return tick.toLocaleString("en-US");`;

export interface Viewport {
  x: Range;
  y: Range;
}

/** Bokeh has the times of a date axis in milliseconds. */
export const unitOf = (whole: Whole) => (whole.scale === "dates" ? 1000 : 1);

export function describe(whole: Whole, scene: Scene, font: string, version: string): Described {
  let ids = 0;
  const model = (name: string, attributes = {}, id = `sw${ids++}`) => ({ type: "object", name, id, attributes });
  const map = (entries: object) => ({ type: "map", entries: Object.entries(entries) });
  const fixed = (value: string) => ({ type: "value", value });
  const range = ([start, end]: number[]) => model("Range1d", { start, end, reset_start: start, reset_end: end });

  const renderers = Object.entries(LAYERS).map(([layer, [glyph, names]]) => {
    const columns = names.split(" ");
    const fields = Object.fromEntries(columns.map((field) => [field, { type: "field", field }]));
    const size = fixed(`${LABEL_SIZE}px`);
    const words = {
      text_font: fixed(font),
      text_font_size: size,
      text_baseline: fixed("middle"),
      background_fill_alpha: { type: "value", value: 0.7 },
      border_radius: 3,
    };
    const data = map(Object.fromEntries(columns.map((column) => [column, []])));
    return model("GlyphRenderer", {
      data_source: model("ColumnDataSource", { data }, layer),
      glyph: model(glyph, glyph === "Text" ? { ...fields, ...words } : fields),
    });
  });

  const axis = { axis_label_text_font_style: "normal", minor_tick_line_color: null, major_tick_in: 0 };
  const arrivals = model("LinearAxis", {
    ...axis,
    axis_label: "arrival (number of the item)",
    major_label_policy: model("NoOverlap"),
    ticker: model("BasicTicker", { min_interval: 1, desired_num_ticks: Math.min(scene.last + 1, 10) }),
    formatter: model("CustomJSTickFormatter", {
      args: map({ last: scene.last, ending: scene.ending }),
      code: TICK_CODE,
    }),
  });
  const isDates = whole.scale === "dates";
  const clock = { seconds: "%T", minsec: "%T", minutes: "%H:%M", hourmin: "%H:%M", hours: "%H:%M", days: "%F" };
  const times = model(isDates ? "DatetimeAxis" : "LinearAxis", {
    ...axis,
    visible: whole.scale !== "",
    axis_label: isDates ? "event time (UTC)" : "event time (s)",
    ticker: model(isDates ? "DatetimeTicker" : "BasicTicker"),
    formatter: isDates
      ? model("DatetimeTickFormatter", { ...clock, months: "%F", boundary_scaling: false })
      : model("BasicTickFormatter", { power_limit_high: 12 }),
  });
  const zoom = model("BoxZoomTool");
  const tools = [model("PanTool"), zoom, model("WheelZoomTool"), model("SaveTool"), model("ResetTool")];
  const plot = model("Figure", {
    height: heightOf(whole),
    sizing_mode: "stretch_width",
    outline_line_color: null,
    title: null,
    x_range: range(whole.x),
    y_range: range(whole.y.map((time) => time * unitOf(whole))),
    renderers,
    toolbar: model("Toolbar", { tools, logo: null, active_drag: { id: zoom.id } }),
    toolbar_location: "right",
    below: [arrivals],
    left: [times],
    center: [model("Grid", { dimension: 1, axis: { id: times.id }, visible: whole.scale !== "" })],
  });
  return {
    version: 0,
    item: { doc: { version, title: "", roots: [plot] }, root_id: plot.id },
    sources: [],
    kind: null,
  };
}
