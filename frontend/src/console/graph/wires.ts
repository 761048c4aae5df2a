// Wires, which are heavier the more they carry; the tags that stand for some; and the ports at their ends.

import { setAttribute, setText, svg } from "../parts/dom.js";
import { count, counted, percent, shortCount } from "../parts/format.js";
import { filledOf } from "../run/figures.js";
import { isAlarming } from "../run/findings.js";
import { sum } from "../run/frames.js";
import { nodeOf } from "../run/port_names.js";
import { speedText } from "../run/speed.js";
import type { Figure, Setting } from "./figure.js";
import { around } from "./geometry.js";
import type { Point } from "./layout/blocks.js";
import { curveOf } from "./layout/curves.js";
import { COUNT_WIDTH, isSidePort } from "./layout/place.js";
import { ROOMY, TAG_HEIGHT } from "./layout/sizes.js";
import { NOTE } from "./lettering.js";

const HOP = 220; // milliseconds in which the item of a step travels along one edge
const ARROW_WIDTH = 11; // in a tag

const near = ({ x, y }: Point) => ({ x: x - 12, y: y - 12, width: 24, height: 24 });
const total = (edges: number[], of: (edge: number) => number | undefined) => sum(edges.map((edge) => of(edge) ?? 0));

/** A line and a tag differ only in these. */
type Body = Pick<Figure, "box" | "bounds" | "update">;

export function wireFigure(setting: Setting, index: number): Figure {
  const { store, selection, flow, shape, fold } = setting;
  const { edges, out, from, to, isTag } = shape.wires[index];
  const bundle = edges.length > 1 ? (shape.cards[to].group ?? shape.cards[from].group) : null;
  const name = flow.names[edges[0]];
  const what = name.replace(" -> ", " → ") + (bundle ? ` and ${edges.length - 1} more` : "");
  const element = svg("g", { class: "sw-edge", "data-kind": isSidePort(out) ? out : "usual", "data-tag": isTag });
  const body = (isTag ? tag : line)(setting, index, element);
  return {
    ...body,
    element,
    name,
    press: () => (bundle ? fold(bundle) : selection.toggle({ kind: "edge", name })),
    hint() {
      const speed = flow.long(total(edges, (edge) => flow.onEdge(edge)));
      const waiting = counted(
        total(edges, (edge) => store.last?.queued[edge]),
        "item",
      );
      return `${what}: ${speed}; ${waiting} waiting, room for ${count(total(edges, (edge) => store.capacity(edge)))}`;
    },
    update(numbers) {
      setAttribute(element, "data-busiest", !flow.step && edges.includes(flow.busiest));
      setAttribute(element, "data-level", !flow.step && edges.includes(flow.slow) ? "high" : "ok");
      setAttribute(
        element,
        "data-alarms",
        edges.includes(flow.slow) && isAlarming(store.summary, null, "slow exchange"),
      );
      setAttribute(
        element,
        "data-step",
        edges.some((edge) => flow.stepped(edge)),
      );
      if (!bundle) setAttribute(element, "aria-pressed", String(selection.is("edge", name)));
      body.update(numbers);
    },
  };
}

function line({ store, flow, shape, placed, lettering }: Setting, index: number, element: SVGGElement): Body {
  const { edges, to } = shape.wires[index];
  const way = placed.ways[index];
  const label = placed.labels[index];
  const { x, y } = way[way.length - 1];
  const { line: d, arrow } = curveOf(way, placed.direction);
  const stroke = svg("path", { class: "sw-line", d });
  element.append(svg("path", { class: "sw-reach", d }), stroke, svg("path", { class: "sw-arrow", d: arrow }));

  // Wires that end at the same place have one label and one count, which the first of them writes.
  const merged = shape.wires.filter((wire, i) => wire.to === to && !wire.isTag && placed.labels[i] === label);
  const all = merged[0] === shape.wires[index] ? merged.flatMap((wire) => wire.edges) : [];
  const isDown = placed.direction === "down";
  const isRoomy = !isDown && placed.style === ROOMY;
  const before = (down: number) => ({ x: x - 6, y: y + down, "text-anchor": "end" });
  const freeSide = before(label ? 15 : -7);
  const queued = svg("text", { class: "sw-queued", ...(isDown ? before(-3) : freeSide) });
  if (all.length) element.append(queued);
  if (all.length && label)
    element.append(svg("text", { class: "sw-port", ...(isDown ? { x: x + 7, y: y - 3 } : before(-7)) }, label));
  const text = () => {
    const stepped = total(all, (edge) => flow.stepped(edge));
    const waiting = total(all, (edge) => store.last?.queued[edge]);
    if (stepped) return `+${shortCount(stepped)}`;
    if (isRoomy && !flow.step && merged.length === 1 && all.includes(flow.busiest)) return "busiest";
    if (!waiting) return "";
    return flow.reading?.showsFill
      ? percent(Math.max(...all.map((edge) => filledOf(store, edge))))
      : shortCount(waiting);
  };
  const load = () => {
    const { reading, ends } = flow;
    if (!reading) return total(edges, (edge) => flow.onEdge(edge)) / (flow.most || 1);
    return Math.max(...edges.map((edge) => Math.max(0, reading.weight(store, edge, ends[edge][0])) || 0));
  };
  let step = flow.step;
  let weight = 0;
  return {
    box: near({ x, y }),
    bounds: around(way),
    update(numbers) {
      const wanted = 1 + 1.75 * Math.sqrt(Math.min(1, load()));
      if (Math.abs(wanted - weight) > 0.3) weight = wanted; // smaller changes would make lines flicker
      setAttribute(stroke, "stroke-width", weight);
      if (numbers) lettering.write(queued, text(), NOTE, isRoomy ? COUNT_WIDTH + 10 : COUNT_WIDTH - 2);
      if (numbers && step !== flow.step && edges.some((edge) => flow.stepped(edge)))
        travel(element, d, flow.way.get(nodeOf(store.topology.edges[edges[0]].source)) ?? 0);
      step = flow.step;
    },
  };
}

/** A line at the foot of the sender's card, with the name of the target and the recent rate, or else the total. */
function tag({ store, flow, shape, placed, lettering }: Setting, index: number, element: SVGGElement): Body {
  const { edges, from, to } = shape.wires[index];
  const { padding } = placed.style;
  const { x, y, width, height } = placed.boxes[from];
  const fromFoot = shape.wires.slice(index).filter((wire) => wire.isTag && wire.from === from).length;
  const box = { x, y: y + height - TAG_HEIGHT * fromFoot, width, height: TAG_HEIGHT };
  const target = svg("text", { class: "sw-port", x: padding + ARROW_WIDTH, y: 11.5 });
  const items = svg("text", { class: "sw-sent", x: width - padding, y: 11.5, "text-anchor": "end" });
  const ports = [...new Set(edges.map((edge) => flow.senders[edge]))].filter((port) => port >= 0);
  element.setAttribute("transform", `translate(${box.x} ${box.y})`);
  element.append(
    svg("rect", { class: "sw-tag-reach", width, height: TAG_HEIGHT, rx: 4 }),
    svg("path", { class: "sw-tag-rule", d: `M0 -0.5h${width}` }),
    svg("path", { class: "sw-tag-arrow", d: `M${padding + 0.5} 3v5.5h7m-3 -3l3 3l-3 3` }),
    target,
    items,
  );
  return {
    box,
    update(numbers) {
      if (!numbers) return;
      const sent = store.total(ports);
      const speed = store.speed(ports);
      const figure = flow.totals ? shortCount(sent) : speedText(speed);
      const text = sent ? figure : "";
      setText(items, text);
      lettering.write(
        target,
        shape.cards[to].name,
        NOTE,
        width - 2 * padding - ARROW_WIDTH - 3 - lettering.width(text, NOTE),
      );
    },
  };
}

function travel(wire: SVGGElement, path: string, hops: number): void {
  if (matchMedia("(prefers-reduced-motion: reduce)").matches) return;
  const dot = wire.appendChild(svg("circle", { class: "sw-traveller", r: 5, opacity: 0 }));
  dot.style.offsetPath = `path("${path}")`;
  const motion = dot.animate({ offsetDistance: ["0%", "100%"], opacity: [1, 1] }, { duration: HOP, delay: hops * HOP });
  motion.onfinish = () => dot.remove();
}

export function portFigure(
  { store, selection }: Setting,
  node: number,
  port: string,
  way: "in" | "out",
  at: Point,
): Figure {
  const name = `${store.topology.nodes[node].name}.${port}`;
  const index = store.portsOfNode[node].find((i) => store.ports[i].name === port && store.ports[i].way === way) ?? -1;
  const element = svg(
    "g",
    { class: "sw-socket", "data-way": way, transform: `translate(${at.x} ${at.y})` },
    svg("circle", { class: "sw-dot", r: 2.5 }),
    svg("circle", { class: "sw-halo", r: 6 }),
  );
  return {
    element,
    name,
    box: near(at),
    press: () => selection.toggle({ kind: "port", name }),
    hint: () => `${name}: ${counted(store.last?.items[index] ?? 0, "item")}`,
    update: () => setAttribute(element, "aria-pressed", String(selection.is("port", name))),
  };
}
