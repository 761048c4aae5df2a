// How groups are shown: the frame or handle of an open one, and the facts of a folded one. Keyboards fold with C.

import { svg } from "../parts/dom.js";
import { counted } from "../parts/format.js";
import type { Setting } from "./figure.js";
import type { Group } from "./groups.js";
import type { Box } from "./layout/blocks.js";
import { isSidePort, TITLE_HEIGHT, titleWidth } from "./layout/place.js";
import { shortened } from "./layout/sizes.js";

export function partFrame(part: Group, { x, y, width, height }: Box, fold: Setting["fold"]): SVGGElement {
  return svg(
    "g",
    { class: "sw-part-frame", "data-part": part.name, transform: `translate(${x} ${y})`, "aria-hidden": "true" },
    svg("rect", { width, height, rx: 8 }),
    svg(
      "g",
      { class: "sw-part-title", onclick: () => fold(part) },
      svg("title", {}, `Fold the part ${part.name} (C)`),
      svg("rect", { width: titleWidth(part), height: TITLE_HEIGHT }),
      svg("path", { d: "M8 9l3.5 4 3.5-4" }),
      svg("text", { x: 20, y: 15 }, shortened(part.name)),
    ),
  );
}

/** The handle on the first card of branches or of a chain. */
export function foldHandle(group: Group, { x, y, width }: Box, fold: Setting["fold"]): SVGGElement {
  return svg(
    "g",
    {
      class: "sw-collapse",
      transform: `translate(${x + width} ${y + 4})`,
      "aria-hidden": "true",
      onclick: () => fold(group),
    },
    svg("title", {}, `Fold ${group.kind === "chain" ? counted(group.nodes.length, "step") : group.name} (C)`),
    svg("circle", { r: 6.5 }),
    svg("path", { d: "M-3 0h6" }),
  );
}

/** Return the line below the name. A chain has the name of its first node. */
export function contentsOf({ kind, nodes }: Group, named: (node: number) => string): string {
  if (kind === "chain") return `to ${named(nodes[nodes.length - 1])}`;
  return `${named(nodes[0])}${nodes.length > 1 ? " …" : ""}`;
}

/** Return the ports whose items enter a folded card or begin in it, and those whose items leave it. */
export function portsAround({ store, flow, shape }: Setting, card: number): number[][] {
  const entering = shape.wires.filter(({ to }) => to === card);
  const leaving = shape.wires.filter(({ from, out }) => from === card && !isSidePort(out));
  const [ins, outs] = [entering, leaving].map((wires) =>
    wires.flatMap(({ edges }) => edges.map((edge) => flow.senders[edge])),
  );
  const sources = shape.cards[card].nodes.filter((node) => store.topology.nodes[node].role === "source");
  return [[...ins, ...sources.flatMap((node) => store.mainPorts[node])], outs]
    .map((ports) => [...new Set(ports)].filter((port) => port >= 0))
    .filter(({ length }) => length);
}
