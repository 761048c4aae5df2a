// The SVG paths of wires and cards.

import type { Point, Size } from "./blocks.js";
import { TURN } from "./columns.js";
import type { Direction } from "./place.js";

const ARROW = 7;
const ROUND_CORNER = 13;
const PLAIN_CORNER = 5;

/** Return the line through the points of a wire, and its arrowhead. */
export function curveOf(way: Point[], direction: Direction): { line: string; arrow: string } {
  const isDown = direction === "down";
  const at = (x: number, y: number) => (isDown ? `${x} ${y}` : `${y} ${x}`);
  const points = way.map(({ x, y }) => (isDown ? { x, y } : { x: y, y: x }));
  const end = points[points.length - 1];
  end.y -= ARROW;
  let turn = -TURN;
  const strokes = points.slice(1).map(({ x, y }, i) => {
    const from = points[i];
    const middle = (from.y + y) / 2;
    if (from.x === x) return points[i + 2]?.x === x ? "" : `L${at(x, y)}`;
    if (from.y !== y) return `C${at(from.x, middle)} ${at(x, middle)} ${at(x, y)}`;
    turn = -turn; // below one column, and then above the next
    return `q${at(0, turn)} ${at(TURN, turn)}L${at(x - TURN, y + turn)}q${at(TURN, 0)} ${at(TURN, -turn)}`;
  });
  return {
    line: `M${at(points[0].x, points[0].y)}${strokes.join("")}`,
    arrow: `M${at(end.x, end.y + ARROW)}L${at(end.x - 4, end.y)}L${at(end.x + 4, end.y)}z`,
  };
}

/** A source is round where the flow begins, and a sink where it ends. */
export function outline(role: string, { width, height }: Size, direction: Direction): string {
  const first = role === "source" ? ROUND_CORNER : PLAIN_CORNER;
  const last = role === "sink" ? ROUND_CORNER : PLAIN_CORNER;
  const [upperRight, lowerLeft] = direction === "down" ? [first, last] : [last, first];
  const corner = (radius: number, x: number, y: number) => `a${radius} ${radius} 0 0 1 ${x * radius} ${y * radius}`;
  return (
    `M${first} 0H${width - upperRight}${corner(upperRight, 1, 1)}V${height - last}${corner(last, -1, 1)}` +
    `H${lowerLeft}${corner(lowerLeft, -1, -1)}V${first}${corner(first, 1, -1)}z`
  );
}
