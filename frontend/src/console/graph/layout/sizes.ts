// The sizes of cards and texts. Widths are estimated, so that a graph has the same layout with every font.

import { sum } from "../../run/frames.js";
import { clamp } from "./blocks.js";

export interface Style {
  /** The size of names, in pixels. */
  font: number;
  narrowest: number;
  widest: number;
  padding: number;
  /** How many lines a node has below its name. */
  notes: number;
}

export const ROOMY: Style = { font: 13, narrowest: 140, widest: 176, padding: 10, notes: 2 };
export const COMPACT: Style = { font: 12, narrowest: 112, widest: 124, padding: 7, notes: 1 };
export const WIDE: Style = { ...COMPACT, widest: 168 };
export const SMALL: Style = { font: 11, narrowest: 96, widest: 96, padding: 6, notes: 1 };

/** The size of all other texts, and the least at which a name is shown. */
export const NOTE_SIZE = 11;
export const LINE = 14;
export const TAG_HEIGHT = 17;
const MOST_LINES = 3;
const LONGEST_LABEL = 24; // letters

/** Of bold letters in DejaVu Sans, the widest of the usual fonts, in hundredths of its size. */
const LETTERS: [string, number][] = [
  ["ijlIJ.,:;|!' /", 36],
  ["frt_-()[]", 48],
  ["csz", 60],
  ["mwMW@%…→", 102],
  ["ABCDGHKNOQRUVX", 80],
];

export function textWidth(text: string, size: number, isBold = false): number {
  const widths = [...text].map(
    (letter) => LETTERS.find(([some]) => some.includes(letter))?.[1] ?? (letter > "\u2e7f" ? 112 : 70),
  );
  return Math.ceil((sum(widths) * size * (isBold ? 10 : 9)) / 1000);
}

/** Leave out the middle of a long text, because similar names differ at either end. */
export function shortened(text: string): string {
  const letters = [...text];
  if (letters.length <= LONGEST_LABEL) return text;
  return [...letters.slice(0, LONGEST_LABEL / 2), "…", ...letters.slice(1 - LONGEST_LABEL / 2)].join("");
}

/** Split a name after each separator, and before a capital that begins a word. */
export function wordsOf(name: string): string[] {
  return name.split(/(?<=[_\-./ ])|(?<=[a-z])(?=[A-Z])/);
}

/** Return the width that all cards have at least. */
export function usualWidth(names: string[], { font, padding, narrowest, widest }: Style): number {
  return clamp(Math.max(...names.map((name) => textWidth(name, font, true))) + 2 * padding, narrowest, widest);
}

/** Break a name into at most three lines. A longer one loses its middle. */
export function linesOf(name: string, font: number, room: number): string[] {
  const fits = (text: string) => textWidth(text, font, true) <= room;
  const lines = [""];
  for (const piece of wordsOf(name).flatMap((word) => (fits(word) ? [word] : [...word]))) {
    if (fits(lines[lines.length - 1] + piece)) lines[lines.length - 1] += piece;
    else lines.push(piece);
  }
  if (lines.length <= MOST_LINES) return lines;
  return [lines[0], `${[...lines[1]].slice(0, -2).join("")}…`, lines[lines.length - 1]];
}
