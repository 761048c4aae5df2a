// Choose the direction and the size of the cards with which a graph is read best at a width.

import { type Direction, type Placed, place, type Sketch } from "./place.js";
import { COMPACT, NOTE_SIZE, ROOMY, SMALL, type Style, WIDE } from "./sizes.js";

/** The best first, each with the percentage at which its height counts. */
const CHOICES: [Direction, Style, number][] = [
  ["right", ROOMY, 100],
  ["right", COMPACT, 105],
  ["down", ROOMY, 110],
  ["down", WIDE, 113],
  ["down", COMPACT, 115],
  ["down", SMALL, 140],
];
/** A drawing of this height fits a laptop's screen, so a lower one gains nothing. */
const LOW_ENOUGH = 420;
/** With more cards, only the usual choice for large graphs is tried. */
const MOST_TO_COMPARE = 60;

/** The least scale at which the names can be read. */
export const readableScale = ({ style }: Placed) => NOTE_SIZE / style.font;

export function bestLayout(sketch: Sketch, width: number, height = 0): Placed {
  if (sketch.cards.length > MOST_TO_COMPARE) return place(sketch, "down", COMPACT, width);
  const enough = Math.max(LOW_ENOUGH, height);
  const tried: { placed: Placed; excess: number; cost: number }[] = [];
  for (const [direction, style, percent] of CHOICES) {
    const placed = place(sketch, direction, style, width);
    const excess = Math.max(0, placed.width * readableScale(placed) - width);
    tried.push({ placed, excess, cost: Math.max(enough, placed.height) * percent });
    if (!excess && placed.height <= enough) break;
  }
  return tried.sort((a, b) => a.excess - b.excess || a.cost - b.cost)[0].placed;
}
