// Order the blocks of each row, and the pins of each card, so that few links cross (Sugiyama, Tagawa and Toda, 1981).

import { sum } from "../../run/frames.js";
import { type Block, clamp, endOf, GAP, half, type Link, sortedBy, startOf, widthOf } from "./blocks.js";

const SWEEPS = 8;

const mean = (numbers: number[]) => sum(numbers) / numbers.length;

export function untangle(rows: Block[][]): void {
  const cards = rows.flat().filter(({ kind }) => kind === "card");
  for (const { ins, outs, width } of cards)
    for (const pin of [...ins.map(({ into }) => into), ...outs.map(({ out }) => out)]) pin.x = half(width);
  for (const row of rows) pack(row, row);
  let best = rows;
  let fewest = Infinity;
  for (let sweep = 0; sweep < SWEEPS && fewest > 0; sweep += 1) {
    const isDown = sweep % 2 === 0;
    const wish = (block: Block) => {
      const others = isDown ? block.ins.map(startOf) : block.outs.map(endOf);
      return others.length ? mean(others) : block.x + half(block.width);
    };
    for (const row of isDown ? rows : rows.toReversed()) pack(row, sortedBy(row, wish));
    for (const row of rows) swapNeighbours(row);
    const count = sum(rows.map(crossingsBelow));
    if (count < fewest) [best, fewest] = [rows.map((row) => [...row]), count];
  }
  for (const [i, row] of rows.entries()) {
    // Blocks without links go to the side that the others need less.
    const side = sum(row.flatMap(({ ins }) => ins.map(startOf))) > 0 ? -1 : 1;
    pack(
      row,
      sortedBy(best[i], ({ ins, outs }) => (ins.length || outs.length ? 0 : side)),
    );
  }
  for (const card of cards) {
    spreadPins(card.width, card.ins, "into", startOf);
    spreadPins(card.width, card.outs, "out", endOf);
  }
}

/** Give a row this order, side by side around 0. */
function pack(row: Block[], order: Block[]): void {
  row.splice(0, row.length, ...order);
  let x = -half(widthOf(row));
  for (const block of row) {
    block.x = x;
    x += block.width + GAP;
  }
}

/** Count the pairs in which the link of the left block leads further right than that of the right block. */
function crossings(left: Link[], right: Link[], far: (link: Link) => number): number {
  return sum(left.map((one) => right.filter((other) => far(one) > far(other)).length));
}

function crossingsBelow(row: Block[]): number {
  return sum(row.flatMap((left, i) => row.slice(i + 1).map((right) => crossings(left.outs, right.outs, endOf))));
}

function swapNeighbours(row: Block[]): void {
  const cost = (a: Block, b: Block) => crossings(a.ins, b.ins, startOf) + crossings(a.outs, b.outs, endOf);
  for (let i = 1; i < row.length; i += 1)
    if (cost(row[i], row[i - 1]) < cost(row[i - 1], row[i])) [row[i - 1], row[i]] = [row[i], row[i - 1]];
  pack(row, row);
}

/** The main pins lie around the middle if there is room, so that the main way is a straight line. */
function spreadPins(width: number, links: Link[], end: "out" | "into", far: (link: Link) => number): void {
  if (!links.length) return;
  const pins = sortedBy(new Set(links.map((link) => link[end])), (pin) =>
    mean(links.filter((link) => link[end] === pin).map(far)),
  );
  const needed = sum(pins.map(({ left, right }) => left + right));
  const used = Math.min(needed, width);
  let x = 0;
  for (const pin of pins) {
    pin.x = Math.floor(((x + pin.left) * used) / needed);
    x += pin.left + pin.right;
  }
  const main = links.filter(({ isSide }) => !isSide);
  const places = (main.length ? main : links).map((link) => link[end].x);
  const shift = clamp(half(width - Math.min(...places) - Math.max(...places)), 0, width - used);
  for (const pin of pins) pin.x += shift;
}
