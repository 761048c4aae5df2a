// Give a figure the colours and the font of the page, wherever its user has not chosen any.

import type { Part } from "./bokeh.js";

export interface Look {
  ink: string;
  ground: string;
  font: string;
}

export function lookOf(element: HTMLElement): Look {
  const { color, backgroundColor, fontFamily } = getComputedStyle(element);
  return {
    ink: color || "black",
    ground: backgroundColor || "white",
    font: fontFamily || "sans-serif",
  };
}

/** Call `listener` whenever the look of an element may have changed. The result ends that. */
export function watchLook(element: HTMLElement, listener: () => void): () => void {
  const themes = new MutationObserver(listener);
  const returns = new ResizeObserver(listener); // the theme may have changed while it was out of the page
  const scheme = matchMedia("(prefers-color-scheme: dark)");
  themes.observe(document.body, { attributes: true });
  returns.observe(element);
  scheme.addEventListener("change", listener);
  return () => {
    themes.disconnect();
    returns.disconnect();
    scheme.removeEventListener("change", listener);
  };
}

/** Return a copy of a figure's JSON with that look. The JSON has only the properties that somebody has set. */
export function themed(item: object, look: Look): object {
  const defaults = defaultsOf(look);
  return JSON.parse(JSON.stringify(item), (_, value) => {
    if (value?.type === "object" && value.name === "GlyphRenderer") return withHover(value);
    const own = value?.type === "object" && defaults[String(value.name).replace(/.+Axis$/, "Axis")];
    return own ? { ...value, attributes: { ...own, ...value.attributes } } : value;
  });
}

/** Let the line of a series grow thicker under the pointer, in whatever style its user has given it. */
function withHover(renderer: Part): Part {
  const { name, id, attributes = {} } = renderer.attributes?.glyph ?? {};
  const { x, y, line_width = 1 } = attributes;
  if (name !== "Line" || x?.field !== "x" || y?.field !== "y") return renderer;
  const style = Object.fromEntries(Object.entries(attributes).filter(([key]) => key.startsWith("line_")));
  const hover_glyph = { type: "object", name, id: `${id}-hover`, attributes: { ...style, line_width: 2 * line_width } };
  return { ...renderer, attributes: { hover_glyph, ...renderer.attributes } };
}

function defaultsOf({ ink, ground, font }: Look): Record<string, object> {
  const [paper, faint, line, soft, text] = [0, 0.1, 0.35, 0.78, 1].map((share) => mixed(ink, ground, share));
  const words = (prefix: string, color: string) => ({ [`${prefix}text_color`]: color, [`${prefix}text_font`]: font });
  return {
    Figure: { background_fill_color: paper, border_fill_color: paper },
    Title: words("", text),
    Label: words("", text),
    Axis: {
      ...words("axis_label_", soft),
      ...words("major_label_", soft),
      axis_line_color: line,
      major_tick_line_color: line,
    },
    Grid: { grid_line_color: faint },
    Legend: { ...words("label_", text), ...words("title_", soft), inactive_fill_color: paper },
    Toolbar: { stylesheets: [`.bk-divider { opacity: 0.25 }`] },
  };
}

/** Return `share` of the ink on the ground. A canvas can read colours in every notation that a theme may use. */
export function mixed(ink: string, ground: string, share: number): string {
  const pen = new OffscreenCanvas(1, 1).getContext("2d", { willReadFrequently: true });
  if (!pen) return share ? ink : ground;
  pen.fillStyle = ground;
  pen.fillRect(0, 0, 1, 1);
  pen.globalAlpha = share;
  pen.fillStyle = ink;
  pen.fillRect(0, 0, 1, 1);
  return `rgb(${pen.getImageData(0, 0, 1, 1).data.slice(0, 3).join(", ")})`;
}
