// Which part of the drawing is seen, and how large.

import { type Box, centre, type Direction, type Placed, type Point, type Size } from "./place.js";
import { MANY_NODES } from "./shape.js";

/** The smallest scale at which a part of a drawing is shown unless the user zooms out. */
export const READABLE = 0.78;
/** A drawing that nearly fits shrinks this far, because the map would hide more than it helps. */
const SQUEEZED = 0.66;
const LARGEST_FIT = 1.2;
const LARGEST = 2.5;
const NARROW = 640;
// Heights of the paper: the least, the most for a drawing that is seen whole, and that for one that is not.
const LOWEST = 110;
const TALLEST = 720;
const WINDOW = 420;
/** A drawing that is higher shrinks as long as it is readable, so that it is in the first view of a laptop. */
const WISHED = { right: 290, down: WINDOW };

const clamp = (value: number, least: number, most: number) => Math.max(least, Math.min(most, value));

/** Choose the direction and the height of the paper for a width. A large graph is laid out in one direction only. */
export function arrange(width: number, cards: number, placedTo: (direction: Direction) => Placed) {
  const usual = width < NARROW ? "down" : "right";
  const directions: Direction[] = cards < MANY_NODES ? ["right", "down"] : [usual];
  for (const direction of directions) {
    const placed = placedTo(direction);
    const scale = Math.min(LARGEST_FIT, width / placed.width, Math.max(READABLE, WISHED[direction] / placed.height));
    const height = Math.max(LOWEST, Math.ceil(placed.height * scale));
    if (scale >= READABLE && height <= TALLEST) return { placed, height };
  }
  const placed = placedTo(usual);
  return { placed, height: clamp(placed.height, 2 * LOWEST, WINDOW) };
}

export class Camera {
  scale = 1;
  /** Whether the user has chosen the scale. */
  private isSteered = false;
  private middle: Point = { x: 0, y: 0 };
  private paper: Size = { width: 1, height: 1 };
  private drawing: Size = { width: 1, height: 1 };

  constructor(private readonly moved: () => void) {}

  /** What is seen, in the units of the drawing. */
  get view(): Box {
    const width = this.paper.width / this.scale;
    const height = this.paper.height / this.scale;
    return { x: this.middle.x - width / 2, y: this.middle.y - height / 2, width, height };
  }

  get seesAll(): boolean {
    return this.view.width + 1 >= this.drawing.width && this.view.height + 1 >= this.drawing.height;
  }

  private get fitting(): number {
    return Math.min(LARGEST_FIT, this.paper.width / this.drawing.width, this.paper.height / this.drawing.height);
  }

  private get readable(): number {
    return this.fitting >= SQUEEZED ? Math.min(READABLE, this.fitting) : READABLE;
  }

  /** Show as much as is readable around `start`. If only the paper changes, the user's view stays. */
  frame(paper: Size, drawing: Size, start: Box): void {
    const stays = drawing === this.drawing && this.isSteered;
    const scale = this.seesAll ? 0 : this.scale;
    const middle = drawing === this.drawing && !this.seesAll ? this.middle : centre(start);
    this.isSteered = stays;
    this.paper = paper;
    this.drawing = drawing;
    this.scale = Math.max(this.fitting, stays ? scale : this.readable);
    this.lookAt(middle);
  }

  fit(): void {
    this.zoom(0);
  }

  /** Zoom so that the point `at` of the paper stays where it is. */
  zoom(factor: number, at: Point = centre({ x: 0, y: 0, ...this.paper })): void {
    const before = this.scale;
    this.isSteered = true;
    this.scale = clamp(before * factor, this.fitting, LARGEST);
    const grown = this.scale / before - 1;
    this.pan((at.x - this.paper.width / 2) * grown, (at.y - this.paper.height / 2) * grown);
  }

  /** Move the view by pixels of the paper. */
  pan(x: number, y: number): void {
    this.lookAt({ x: this.middle.x + x / this.scale, y: this.middle.y + y / this.scale });
  }

  /** Put a point in the middle, as far as the drawing still fills the paper. */
  lookAt({ x, y }: Point): void {
    const within = (at: number, seen: number, all: number) =>
      seen >= all ? all / 2 : clamp(at, seen / 2, all - seen / 2);
    const { width, height } = this.view;
    this.middle = { x: within(x, width, this.drawing.width), y: within(y, height, this.drawing.height) };
    this.moved();
  }

  /** Make a box visible and readable, if it is not. */
  reveal(box: Box): void {
    const { x, y, width, height } = this.view;
    const fitsAcross = box.x >= x && box.x + box.width <= x + width;
    const fitsDown = box.y >= y && box.y + box.height <= y + height;
    if (fitsAcross && fitsDown && this.scale >= this.readable) return;
    this.scale = Math.max(this.scale, this.readable);
    this.lookAt(centre(box));
  }
}
