// Wires, which are heavier the more they carry, and the ports at their ends.

import { setAttribute, setText, svg } from "../dom.js";
import { count, counted, shortCount } from "../format.js";
import { sum } from "../frames.js";
import { nodeOf } from "../layout.js";
import type { Figure, Setting } from "./figure.js";
import { NOTE } from "./lettering.js";
import type { Direction, Point, Socket } from "./place.js";
import { isSidePort } from "./shape.js";

const HOP = 220; // milliseconds in which the item of a step travels along one edge

const near = ({ x, y }: Point) => ({ x: x - 12, y: y - 12, width: 24, height: 24 });

export function wireFigure({ store, selection, flow, shape, placed, fold }: Setting, index: number): Figure {
  const { edges, out, from, to } = shape.wires[index];
  const { path, arrow, middle } = placed.routes[index];
  const bundle = edges.length > 1 ? (shape.cards[to].group ?? shape.cards[from].group) : null;
  const name = flow.names[edges[0]];
  const what = name.replace(" -> ", " → ") + (bundle ? ` and ${edges.length - 1} more` : "");
  const line = svg("path", { class: "sw-line", d: path });
  const beside =
    placed.direction === "down"
      ? { x: middle.x - 7, y: middle.y + 3, "text-anchor": "end" }
      : { x: middle.x + 2, y: middle.y - 8, "text-anchor": "middle" };
  const tag = svg("text", { class: "sw-queued", ...beside });
  const element = svg(
    "g",
    { class: "sw-edge", "data-kind": isSidePort(out) ? out : "usual" },
    svg("path", { class: "sw-reach", d: path }),
    line,
    svg("path", { class: "sw-arrow", d: arrow }),
    tag,
  );
  const total = (of: (edge: number) => number | undefined) => sum(edges.map((edge) => of(edge) ?? 0));
  const amount = () => total((edge) => flow.onEdge(edge));
  const waiting = () => total((edge) => store.last?.queued[edge]);
  let step = flow.step;
  let weight = 0;
  return {
    element,
    name,
    box: near(middle),
    press: () => (bundle ? fold(bundle) : selection.toggle({ kind: "edge", name })),
    hint: () =>
      `${what}: ${flow.long(amount())}; ${counted(waiting(), "item")} waiting, room for ${count(total((edge) => store.capacity(edge)))}`,
    update(numbers) {
      const stepped = total((edge) => flow.step?.[flow.names[edge]]);
      const busiest = !flow.step && edges.includes(flow.busiest);
      const wanted = 1 + 2.5 * Math.sqrt(Math.min(1, amount() / (flow.most || 1)));
      if (Math.abs(wanted - weight) > 0.4) weight = wanted; // smaller changes would make lines flicker
      setAttribute(line, "stroke-width", weight);
      setAttribute(element, "data-busiest", busiest);
      setAttribute(element, "data-level", !flow.step && edges.includes(flow.slow) ? "high" : "ok");
      setAttribute(element, "data-step", stepped > 0);
      if (!bundle) setAttribute(element, "aria-pressed", String(selection.is("edge", name)));
      if (numbers) {
        setText(tag, tagText(stepped, busiest, waiting()));
        if (stepped && step !== flow.step)
          travel(element, path, flow.way.get(nodeOf(store.topology.edges[edges[0]].source)) ?? 0);
      }
      step = flow.step;
    },
  };
}

function tagText(stepped: number, isBusiest: boolean, queued: number): string {
  if (stepped) return `+${shortCount(stepped)}`;
  if (isBusiest) return "busiest";
  return queued ? shortCount(queued) : "";
}

function travel(wire: SVGGElement, path: string, hops: number): void {
  if (matchMedia("(prefers-reduced-motion: reduce)").matches) return;
  const dot = wire.appendChild(svg("circle", { class: "sw-traveller", r: 5, opacity: 0 }));
  dot.style.offsetPath = `path("${path}")`;
  const motion = dot.animate({ offsetDistance: ["0%", "100%"], opacity: [1, 1] }, { duration: HOP, delay: hops * HOP });
  motion.onfinish = () => dot.remove();
}

/** Return the figure of a port; null where wires of collapsed branches meet, because that is no single port. */
export function portFigure({ store, selection, shape, placed, lettering }: Setting, socket: Socket): Figure | null {
  const { nodes, group } = shape.cards[socket.card];
  const { port, way, x, y } = socket;
  if (group || port === null) return null;
  const name = `${store.topology.nodes[nodes[0]].name}.${port}`;
  const index =
    store.portsOfNode[nodes[0]].find((i) => store.ports[i].name === port && store.ports[i].way === way) ?? -1;
  const beside = placeOfName(socket, placed.direction);
  const room = placed.direction === "down" ? 38 : 46;
  const element = svg(
    "g",
    { class: "sw-socket", transform: `translate(${x} ${y})` },
    svg("circle", { class: "sw-dot", r: 3.5 }),
    svg("circle", { class: "sw-halo", r: 8 }),
    port !== way && svg("text", { class: "sw-port", ...beside }, lettering.fitted(port, NOTE, room)),
  );
  return {
    element,
    name,
    box: near(socket),
    press: () => selection.toggle({ kind: "port", name }),
    hint: () => `${name}: ${counted(store.last?.items[index] ?? 0, "item")}`,
    update: () => setAttribute(element, "aria-pressed", String(selection.is("port", name))),
  };
}

/** Where the name of a port stands, in pixels from its dot. */
function placeOfName({ port, way }: Socket, direction: Direction) {
  if (direction === "down") {
    return { x: 6, y: way === "out" ? 12 : -5 };
  }
  if (way === "in") return { x: -6, y: -6, "text-anchor": "end" };
  return { x: 6, y: isSidePort(port) ? 4 : -4 };
}
