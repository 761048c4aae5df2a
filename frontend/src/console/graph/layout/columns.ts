// Stack the rows. A tall and narrow drawing goes on in further columns, as a newspaper does.

import { type Block, clamp, endOf, half, type Link, type Point, type Size, sortedBy, startOf } from "./blocks.js";

/** The radius with which a link turns to the next column. */
export const TURN = 10;
/** The width or the height of a room that has no limit there. */
export const UNLIMITED = 1_000_000;
const GUTTER = 44;
/** A drawing up to this height has one column, and no column is planned to be less than half as high. */
const TALL = 440;
const LEAST_BEND = 8;
const MOST_BEND = 48;
/** A bend is as long as the root of so many times its width. A drawing that runs to the right has gentle ones. */
const EASE = { tight: 4, gentle: 12 };

/** A row with its heights. Links bend only between the bottom of one band and the top of the next. */
interface Band {
  blocks: Block[];
  top: number;
  bottom: number;
  /** Whether links join a trunk above it while others leave one. They do so in turn, or the rows would seem linked. */
  hasTwoBends: boolean;
  /** At the end of a column: where the link runs up to the next. */
  gutter?: number;
}

/** Give the blocks their last places, from 0. Return the size, and the points through which a hop runs. */
export function stack(rows: Block[][], room: Size) {
  const bands = bandsOf(rows, room.width === UNLIMITED ? EASE.gentle : EASE.tight);
  const columns = wrapped(bands, room);
  const lead = Math.max(0, ...columns.map(([first], i) => first.blocks[0].y - first.top + (i ? TURN : 0)));
  let width = -GUTTER;
  let height = 0;
  for (const column of columns) {
    const { left, right } = extent(column);
    const down = lead - column[0].blocks[0].y;
    for (const band of column) {
      band.top += down;
      band.bottom += down;
      for (const block of band.blocks) [block.x, block.y] = [block.x + width + GUTTER - left, block.y + down];
    }
    width += GUTTER + right - left;
    const last = column[column.length - 1];
    if (column !== columns.at(-1)) last.gutter = width + half(GUTTER);
    height = Math.max(height, last.bottom + (last.gutter ? TURN : 0));
  }
  const wayOf = (hop: Link): Point[] => {
    const { bottom, gutter } = bands[hop.from.row];
    const { top, hasTwoBends } = bands[hop.to.row];
    const at = (x: number, ...heights: number[]) => heights.map((y) => ({ x, y }));
    const around = gutter ? at(gutter, bottom, top) : [];
    if (hasTwoBends) around.push(...at(hop.from.kind === "lane" ? startOf(hop) : endOf(hop), half(bottom + top)));
    return [...at(startOf(hop), hop.from.y + hop.from.height, bottom), ...around, ...at(endOf(hop), top, hop.to.y)];
  };
  return { width, height, wayOf };
}

function bandsOf(rows: Block[][], ease: number): Band[] {
  let bottom = 0;
  return rows.map((blocks) => {
    const hops = blocks.flatMap(({ ins }) => ins);
    const sideways = Math.max(0, ...hops.map((hop) => Math.abs(endOf(hop) - startOf(hop))));
    const joins = hops.some(({ to }) => to.kind === "lane" && to.ins.length > 2);
    const hasTwoBends = joins && hops.some(({ from }) => from.kind === "lane" && from.outs.length > 2);
    const top = bottom + clamp(Math.floor(Math.sqrt(ease * sideways)), LEAST_BEND, MOST_BEND);
    const y = top + Math.max(...blocks.map(({ neck }) => neck));
    for (const block of blocks) block.y = y;
    bottom = y + Math.max(...blocks.map(({ height }) => height));
    return { blocks, top, bottom, hasTwoBends };
  });
}

function extent(column: Band[]) {
  const blocks = column.flatMap((band) => band.blocks);
  return { left: Math.min(...blocks.map(({ x }) => x)), right: Math.max(...blocks.map(({ x, width }) => x + width)) };
}

const heightOf = (column: Band[]) => column[column.length - 1].bottom - column[0].top;
const highest = (columns: Band[][]) => Math.max(...columns.map(heightOf));

/** If the height is limited, return the fewest columns that keep to it. Else add columns that save a quarter. */
function wrapped(bands: Band[], room: Size): Band[][] {
  const height = heightOf(bands);
  if (room.width === UNLIMITED)
    return [1, 2, 3].map((count) => cut(bands, count)).find((columns) => highest(columns) <= room.height) ?? [bands];
  let best = [bands];
  for (let count = 2; count <= Math.min((2 * height) / TALL, room.width / GUTTER); count += 1) {
    const columns = cut(bands, count);
    const width = columns.map(extent).reduce((sum, { left, right }) => sum + right - left + GUTTER, -GUTTER);
    if (width <= room.width && 4 * highest(columns) <= 3 * highest(best)) best = columns;
  }
  return best;
}

/** Return up to `count` columns of about the same height. A column can end only where a single link goes on. */
function cut(bands: Band[], count: number): Band[][] {
  const inner = [...bands.keys()].slice(2, -1); // a single row is not worth the detour
  const places = inner.filter((i) => bands[i].blocks.flatMap(({ ins }) => ins).length === 1);
  const nearest = (y: number) => sortedBy(places, (i) => Math.abs(bands[i].top - y))[0] ?? 0;
  const starts = [...new Set(Array.from({ length: count }, (_, i) => i && nearest((i * heightOf(bands)) / count)))];
  return starts.map((start, i) => bands.slice(start, starts[i + 1]));
}
