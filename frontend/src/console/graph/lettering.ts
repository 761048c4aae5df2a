// Measure and shorten texts, which SVG does not do by itself.

import { setAttribute, setText } from "../parts/dom.js";
import { kept } from "./layout/blocks.js";
import { NOTE_SIZE } from "./layout/sizes.js";

export const NOTE = `${NOTE_SIZE}px`;
export const STRONG = `600 ${NOTE}`;
const LONGEST = 40; // letters; more fit nowhere in the drawing
/** A text that is up to so much too wide is pressed together and stays whole. */
const PRESSED = 1.25;

export class Lettering {
  private readonly canvas = document.createElement("canvas").getContext("2d");
  private readonly widths = new Map<string, number>();

  constructor(private readonly family: string) {}

  width(text: string, size: string): number {
    const pattern = text.replace(/\d/g, "0"); // all digits have one width, so there are few texts to keep
    return kept(this.widths, `${size} ${pattern}`, () => {
      if (!this.canvas) return text.length * 8;
      this.canvas.font = `${size} ${this.family}`;
      return this.canvas.measureText(pattern).width;
    });
  }

  /** Write a text into `room` pixels. Return how many it takes. */
  write(element: Element, text: string, size: string, room: number): number {
    const shown = this.width(text, size) <= room * PRESSED ? text : this.fitted(text, size, room);
    const width = this.width(shown, size);
    setText(element, shown);
    setAttribute(element, "textLength", width > room && Math.max(0, room));
    setAttribute(element, "lengthAdjust", width > room && "spacingAndGlyphs");
    return Math.min(width, room);
  }

  /** Leave out the middle of a text until it fits, because similar names differ at either end. */
  private fitted(text: string, size: string, room: number): string {
    const letters = [...text];
    let shown = text;
    for (let left = Math.min(LONGEST, letters.length - 1); left > 1 && this.width(shown, size) > room; left -= 1) {
      shown = [...letters.slice(0, Math.ceil(left / 2)), "…", ...letters.slice(-Math.floor(left / 2))].join("");
    }
    return shown;
  }
}
