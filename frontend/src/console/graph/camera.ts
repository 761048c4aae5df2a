// Which part of the drawing is seen, and how large.

import { centre } from "./geometry.js";
import { type Box, clamp, type Point, type Size } from "./layout/blocks.js";
import type { Paper } from "./paper.js";

const LARGEST = 2.5;

export class Camera {
  scale = 1;
  /** Whether the user has moved the view since it was last put somewhere for them. */
  isMoved = false;
  /** The scale of the first view. */
  private readable = 1;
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
    return Math.min(this.readable, this.paper.width / this.drawing.width, this.paper.height / this.drawing.height);
  }

  /** Show as much as is readable around `start`. If only the paper changes, the user's view stays. */
  frame(paper: Paper, start: Box): void {
    const isSame = paper.placed === this.drawing;
    // The top of the view stays when the window gets higher or lower, so that no card moves on the paper.
    const grown = (paper.height - this.paper.height) / this.scale;
    const middle = isSame && !this.seesAll ? { ...this.middle, y: this.middle.y + grown / 2 } : centre(start);
    const isSteered = isSame && this.scale !== this.readable;
    this.paper = paper;
    this.drawing = paper.placed;
    this.readable = paper.scale;
    this.scale = isSteered ? Math.max(this.fitting, this.scale) : this.readable;
    this.lookAt(middle);
  }

  fit(): void {
    this.zoom(0);
    this.isMoved = false;
  }

  /** Zoom so that the point `at` of the paper stays where it is. */
  zoom(factor: number, at: Point = centre({ x: 0, y: 0, ...this.paper })): void {
    const before = this.scale;
    this.scale = clamp(before * factor, this.fitting, LARGEST);
    const grown = this.scale / before - 1;
    this.pan((at.x - this.paper.width / 2) * grown, (at.y - this.paper.height / 2) * grown);
  }

  /** Move the view by pixels of the paper. */
  pan(x: number, y: number): void {
    this.isMoved = true;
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
