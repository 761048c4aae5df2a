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
/** A drawing of many cards that is higher than `TALLEST` is seen through a window. */
const TALLEST = 1400;
const WINDOW = 520;
/** A smaller change of the width, as by a scroll bar, moves no card. */
const SLACK = 32;

export interface Paper extends Size {
  placed: Placed;
  scale: number;
  hasMap: boolean;
  /** The width for which `placed` was made. */
  madeFor: number;
}

/** `room.height` is 0 in a cell, which has any height. `before` is an earlier paper of the same sketch. */
export function paperFor(sketch: Sketch, room: Size, isWhole: boolean, before?: Paper): Paper {
  const fitsIn = (placed: Placed, width: number) => placed.width * readableScale(placed) <= width;
  const stays = before && Math.abs(before.madeFor - room.width) < SLACK && fitsIn(before.placed, room.width);
  // Cards may shrink by a twelfth, which makes the room for the map in a cell.
  const isLarge = sketch.cards.length > MANY_NODES;
  const planned = isLarge ? Math.min(room.width, Math.floor(((room.width - MAP_WIDTH) * 12) / 11)) : room.width;
  const placed = stays ? before.placed : bestLayout(sketch, planned, room.height);
  const hasMap = isLarge && !isWhole && placed.height > Math.max(TALLEST, room.height);
  const width = room.width - (hasMap ? MAP_WIDTH : 0);
  const byHeight = room.height
    ? Math.min(LARGEST.tab, room.height / placed.height)
    : Math.min(LARGEST.cell, Math.max(1, WISHED / placed.height));
  const scale = Math.max(readableScale(placed), Math.min(byHeight, width / placed.width));
  const height = Math.max(LOWEST, room.height, hasMap ? WINDOW : Math.ceil(placed.height * scale));
  return { placed, scale, hasMap, width, height, madeFor: stays ? before.madeFor : room.width };
}
