// Where cards, ports and wires lie. dagre places the cards; it knows no ports, so those and the curves are made here.

import { Graph, layout } from "@dagrejs/dagre";
import { isSidePort, type Shape } from "./shape.js";

export type Point = { x: number; y: number };
export type Size = { width: number; height: number };
export type Box = Point & Size;
export type Direction = "right" | "down";

/** The place where wires meet a card. */
export interface Socket extends Point {
  card: number;
  way: "in" | "out";
  port: string | null;
  wires: number[];
}

export interface Route {
  path: string;
  arrow: string;
  middle: Point;
  bounds: Box;
}

export interface Placed extends Size {
  direction: Direction;
  boxes: Box[];
  sockets: Socket[];
  routes: Route[];
}

export const CARD_HEIGHT = 56;
const MARGIN = 14;
const SPACING = { right: { layers: 54, cards: 20, ports: 18 }, down: { layers: 42, cards: 16, ports: 46 } };

/** Lay a shape out. The work is done from left to right, and x and y change places for a drawing that runs down. */
export function place(shape: Shape, direction: Direction, cardWidth: number): Placed {
  const down = direction === "down";
  const turned = ({ x, y }: Point): Point => (down ? { x: y, y: x } : { x, y });
  const sized = (width: number, height: number): Size => (down ? { width: height, height: width } : { width, height });
  const spacing = SPACING[direction];
  const card = sized(cardWidth, CARD_HEIGHT);
  const sides = socketsOf(shape);

  const graph = new Graph();
  graph.setGraph({ rankdir: "LR", align: "DR", ranksep: spacing.layers, nodesep: spacing.cards, edgesep: 8 });
  sides.forEach((side, i) => {
    const height = Math.max(card.height, spacing.ports * Math.max(side.in.length, side.out.length));
    graph.setNode(`n${i}`, { width: card.width, height });
  });
  for (const { from, to, out } of shape.wires) graph.setEdge(`n${from}`, `n${to}`, { weight: isSidePort(out) ? 1 : 4 });
  layout(graph);
  const centres: Box[] = sides.map((_, i) => graph.node(`n${i}`));
  // dagre gives a point in each layer that a wire passes, and one in each gap.
  const lanes: Point[][] = shape.wires.map(({ from, to }) =>
    graph
      .edge(`n${from}`, `n${to}`)
      .points.slice(1, -1)
      .filter((_: Point, i: number) => i % 2 === 1),
  );
  const corners = centres.flatMap(({ x, y, width, height }) =>
    [-0.5, 0.5].map((half) => ({ x: x + half * width, y: y + half * height })),
  );
  const whole = around([...corners, ...lanes.flat()]);
  for (const point of new Set([...centres, ...lanes.flat()])) {
    point.x += MARGIN - whole.x;
    point.y = MARGIN + whole.y + whole.height - point.y; // mirrored, because dagre puts the first branch last
  }

  const ends = { in: [] as Point[], out: [] as Point[] };
  const leadsTo = ({ way, wires: [wire] }: Socket) => {
    const { from, to } = shape.wires[wire];
    if (way === "out") return (lanes[wire][0] ?? centres[to]).y;
    return (lanes[wire].at(-1) ?? centres[from]).y;
  };
  const rows = sides.flatMap((side) => [side.in, side.out]);
  for (const row of rows) {
    row.sort((a, b) => leadsTo(a) - leadsTo(b));
    // The main port stays in the middle if there is room, so that the main way is a straight line.
    const main = row.findIndex(({ port, way }) => port === way);
    const middle = row.length === 2 && main >= 0 ? main : (row.length - 1) / 2;
    row.forEach((socket, i) => {
      socket.x = centres[socket.card].x + (socket.way === "out" ? card.width : -card.width) / 2;
      socket.y = centres[socket.card].y + (i - middle) * spacing.ports;
      for (const wire of socket.wires) ends[socket.way][wire] = socket;
    });
  }
  return {
    direction,
    ...sized(whole.width + 2 * MARGIN, whole.height + 2 * MARGIN),
    boxes: centres.map(({ x, y, width, height }) => ({
      ...turned({ x: x - width / 2, y: y - height / 2 }),
      ...sized(width, height),
    })),
    sockets: rows.flat().map((socket) => ({ ...socket, ...turned(socket) })),
    routes: lanes.map((lane, wire) => {
      const level = lane.flatMap(({ x, y }) => [-0.5, 0.5].map((half) => ({ x: x + half * card.width, y })));
      return route([ends.out[wire], ...level], ends.in[wire], turned);
    }),
  };
}

function socketsOf({ cards, wires }: Shape) {
  const sides = cards.map(() => ({ in: [] as Socket[], out: [] as Socket[] }));
  const plug = (card: number, way: Socket["way"], port: string | null, wire: number) => {
    const known = sides[card][way].find((socket) => socket.port === port);
    if (known) known.wires.push(wire);
    else sides[card][way].push({ card, way, port, wires: [wire], x: 0, y: 0 });
  };
  wires.forEach(({ from, to, out, into }, wire) => {
    plug(from, "out", out, wire);
    plug(to, "in", into, wire);
  });
  return sides;
}

function route(way: Point[], end: Point, turned: (point: Point) => Point): Route {
  const at = (along: number, across: number) => {
    const { x, y } = turned({ x: along, y: across });
    return `${x.toFixed(1)} ${y.toFixed(1)}`;
  };
  const neck = { x: end.x - 10, y: end.y };
  const curves = [...way.slice(1), neck].map((to, i) => {
    const half = (way[i].x + to.x) / 2;
    return way[i].y === to.y ? `L${at(to.x, to.y)}` : `C${at(half, way[i].y)} ${at(half, to.y)} ${at(to.x, to.y)}`;
  });
  const last = way[way.length - 1];
  return {
    path: `M${at(way[0].x, way[0].y)}${curves.join("")}`,
    arrow: `M${at(end.x - 3, end.y)}L${at(neck.x - 1, end.y - 4.5)}L${at(neck.x - 1, end.y + 4.5)}z`,
    middle: turned({ x: (last.x + neck.x) / 2 + 3, y: (last.y + end.y) / 2 }),
    bounds: around([...way, end].map(turned)),
  };
}

function around(points: Point[]): Box {
  let left = Infinity;
  let top = Infinity;
  let right = -Infinity;
  let bottom = -Infinity;
  for (const { x, y } of points) {
    left = Math.min(left, x);
    top = Math.min(top, y);
    right = Math.max(right, x);
    bottom = Math.max(bottom, y);
  }
  return { x: left, y: top, width: right - left, height: bottom - top };
}

export function overlap(a: Box, b: Box): boolean {
  const across = a.x <= b.x + b.width && b.x <= a.x + a.width;
  const down = a.y <= b.y + b.height && b.y <= a.y + a.height;
  return across && down;
}

export function centre({ x, y, width, height }: Box): Point {
  return { x: x + width / 2, y: y + height / 2 };
}
