// Move the blocks of each row sideways, so that links run straight and the drawing stays within its room.

import { sum } from "../../run/frames.js";
import { type Block, clamp, endOf, GAP, half, type Link, startOf, widthOf } from "./blocks.js";

const ROUNDS = 16;
const WEIGHTS = { side: 2, usual: 8, plain: 32, lanes: 512 };

export function align(rows: Block[][], room: number): void {
  const width = Math.max(room, ...rows.map(widthOf));
  const bounds = { left: -half(width), right: width - half(width) };
  const weights = new Map(rows.flat().flatMap(({ outs }) => outs.map((link) => [link, weightOf(link)] as const)));
  for (let round = 0; round < ROUNDS; round += 1)
    for (const row of [...rows, ...rows.toReversed()]) settle(row, weights, bounds);
  const chains = rows.flat().flatMap((block) => (block.ins.some(isPlain) ? [] : [chainFrom(block)]));
  // The second time, a chain can use the room that its neighbours have made.
  for (const chain of [...chains, ...chains]) straighten(chain, rows, bounds);
}

type Bounds = { left: number; right: number };

const isBetweenLanes = ({ from, to }: Link) => from.kind === "lane" && to.kind === "lane";
const importance = (link: Link) => (isBetweenLanes(link) ? 2 : Number(!link.isSide));

/** Whether a link is the only one at both its ends, or the most important. Such links run straight. */
function isPlain(link: Link): boolean {
  const yields = (other: Link) => other === link || importance(other) < importance(link);
  return link.from.outs.every(yields) && link.to.ins.every(yields);
}

function weightOf(link: Link): number {
  if (isBetweenLanes(link)) return WEIGHTS.lanes;
  if (isPlain(link)) return WEIGHTS.plain;
  return link.isSide ? WEIGHTS.side : WEIGHTS.usual;
}

/** Give the blocks the nearest places to those that their links want: an isotonic regression, by pooling neighbours. */
function settle(row: Block[], weights: Map<Link, number>, { left, right }: Bounds): void {
  const pools: { pull: number; weight: number; blocks: Block[] }[] = [];
  const weigh = (link: Link) => weights.get(link) ?? 0;
  let offset = 0;
  for (const block of row) {
    const { ins, outs } = block;
    const weight = sum([...ins, ...outs].map(weigh)) || 1;
    const pulls = [
      ...ins.map((link) => weigh(link) * (startOf(link) - link.into.x)),
      ...outs.map((link) => weigh(link) * (endOf(link) - link.out.x)),
    ];
    let pool = { pull: sum(pulls) - weight * offset, weight, blocks: [block] };
    for (let last = pools.at(-1); last && last.pull * pool.weight > pool.pull * last.weight; last = pools.at(-1)) {
      pools.pop();
      pool = {
        pull: last.pull + pool.pull,
        weight: last.weight + pool.weight,
        blocks: [...last.blocks, ...pool.blocks],
      };
    }
    pools.push(pool);
    offset += block.width + GAP;
  }
  const most = right - widthOf(row);
  offset = 0;
  for (const { pull, weight, blocks } of pools)
    for (const block of blocks) {
      block.x = clamp(Math.floor((pull + half(weight)) / weight), left, most) + offset;
      offset += block.width + GAP;
    }
}

/** A chain lists blocks that plain links join. Each has the x offset that keeps those links straight. */
type Chain = [Block, number][];

function chainFrom(first: Block): Chain {
  const chain: Chain = [[first, 0]];
  for (const [block, shift] of chain)
    for (const { to, out, into } of block.outs.filter(isPlain)) chain.push([to, shift + out.x - into.x]);
  return chain;
}

/** Put a chain in line, in as few stretches as its neighbours allow. */
function straighten(chain: Chain, rows: Block[][], bounds: Bounds): void {
  const stretches: (Bounds & { chain: Chain })[] = [];
  for (const [block, shift] of chain) {
    const row = rows[block.row];
    const [before, after] = [row[row.indexOf(block) - 1], row[row.indexOf(block) + 1]];
    const left = (before ? before.x + before.width + GAP : bounds.left) - shift;
    const right = (after ? after.x - GAP : bounds.right) - block.width - shift;
    const last = stretches.at(-1);
    if (last && left <= last.right && last.left <= right) {
      last.left = Math.max(last.left, left);
      last.right = Math.min(last.right, right);
      last.chain.push([block, shift]);
    } else stretches.push({ left, right, chain: [[block, shift]] });
  }
  for (const { left, right, chain } of stretches) {
    const [middle, itsShift] = chain[half(chain.length)];
    const x = clamp(middle.x - itsShift, left, right);
    for (const [block, shift] of chain) block.x = x + shift;
  }
}
