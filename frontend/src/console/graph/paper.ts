// How large the drawing is in its page.

import { MANY_NODES } from "./groups.js";
import type { Size } from "./layout/blocks.js";
import { bestLayout, readableScale } from "./layout/choose.js";
import type { Placed, Sketch } from "./layout/place.js";

/** The column beside the drawing in which the map lies. */
export const MAP_WIDTH = 72;
const LOWEST = 110;
/** A small drawing in a cell grows until it has this height. */
const WISHED = 290;
const LARGEST = { cell: 1.2, tab: 1.6 };
/** A drawing of so few cards is always whole. */
const FEW_CARDS = 8;
const LOWEST_WINDOW = 260;
/** A smaller change of the width, as by a scroll bar, moves no card. */
const SLACK = 32;

export interface Paper extends Size {
  placed: Placed;
  scale: number;
  hasMap: boolean;
  /** The width for which `placed` was made. */
  madeFor: number;
}

/**
 * `room.height` is 0 in a cell, which has any height. A drawing that is higher than `highest` is seen through a window,
 * with a map beside it. `before` is an earlier paper of the same sketch.
 */
export function paperFor(sketch: Sketch, room: Size, highest: number, before?: Paper): Paper {
  const fitsIn = (placed: Placed, width: number) => placed.width * readableScale(placed) <= width;
  const stays = before && Math.abs(before.madeFor - room.width) < SLACK && fitsIn(before.placed, room.width);
  // Cards may shrink by a twelfth, which makes the room for the map in a cell.
  const isLarge = sketch.cards.length > MANY_NODES;
  const planned = isLarge ? Math.min(room.width, Math.floor(((room.width - MAP_WIDTH) * 12) / 11)) : room.width;
  let placed = stays ? before.placed : bestLayout(sketch, planned, room.height);
  const window = Math.max(LOWEST_WINDOW, highest);
  const least = room.height ? readableScale(placed) : Math.min(1, room.width / placed.width);
  const hasMap = sketch.cards.length > FEW_CARDS && placed.height * least > window;
  const width = room.width - (hasMap ? MAP_WIDTH : 0);
  if (hasMap && !(stays && before.hasMap) && !fitsIn(placed, width)) placed = bestLayout(sketch, width, room.height);
  const byHeight = room.height
    ? Math.min(LARGEST.tab, room.height / placed.height)
    : Math.min(LARGEST.cell, Math.max(1, WISHED / placed.height));
  const scale = Math.max(readableScale(placed), Math.min(byHeight, width / placed.width));
  const height = hasMap ? window : Math.max(LOWEST, room.height, Math.ceil(placed.height * scale));
  return { placed, scale, hasMap, width, height, madeFor: stays ? before.madeFor : room.width };
}
