// Boxes in the drawing.

import type { Box, Point } from "./layout/blocks.js";

export function around(points: Point[]): Box {
  const [xs, ys] = [points.map(({ x }) => x), points.map(({ y }) => y)];
  const [x, y] = [Math.min(...xs), Math.min(...ys)];
  return { x, y, width: Math.max(...xs) - x, height: Math.max(...ys) - y };
}

export function overlap(a: Box, b: Box): boolean {
  const across = a.x <= b.x + b.width && b.x <= a.x + a.width;
  const down = a.y <= b.y + b.height && b.y <= a.y + a.height;
  return across && down;
}

export function centre({ x, y, width, height }: Box): Point {
  return { x: x + width / 2, y: y + height / 2 };
}
