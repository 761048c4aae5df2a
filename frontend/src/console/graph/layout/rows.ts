// Put blocks into rows of a limited width. What does not fit waits for a later row, and its link gets a lane.

import { Block, connect, GAP, kept, type Link, type Pin, pin, sortedBy, widthOf } from "./blocks.js";

/** More lanes than these would leave no room for cards, so the row then takes any width. */
const MOST_TRUNKS = 40;
/** More links than these join a trunk one after the other, and need not arrive together. */
const MOST_THAT_MEET = 3;

/** Links with the same trunk share their lanes. */
type Trunk = Block | Pin;

/** Return the rows, and each link as hops from row to row. The blocks then have these hops in place of the links. */
export function fillRows(blocks: Block[], links: Link[], room: number) {
  const trunks = new Map(links.map((link) => [link, trunkOf(link)]));
  const rows = schedule(blocks, trunks, room);
  for (const block of blocks) [block.ins, block.outs] = [[], []];
  const lanes = rows.map(() => new Map<Trunk, Block>());
  const through = pin();
  const hop = (wanted: Link) =>
    wanted.from.outs.find(({ out, to, into }) => out === wanted.out && to === wanted.to && into === wanted.into) ??
    connect(wanted);
  const hops = [...trunks].map(([link, trunk]) => {
    const way: Link[] = [];
    let rest = link;
    for (let row = link.from.row + 1; row < link.to.row; row += 1) {
      const lane = kept(lanes[row], trunk, () => Object.assign(new Block("lane"), { row }));
      way.push(hop({ ...rest, to: lane, into: through }));
      rest = { ...link, from: lane, out: through };
    }
    return [...way, hop(rest)];
  });
  return { rows: rows.map((row, i) => [...row, ...lanes[i].values()]), hops };
}

/** A trunk only splits or only merges, so that it suggests no edge that the graph lacks. */
function trunkOf({ from, out, to, into, isSide }: Link): Trunk {
  const merging = to.ins.filter((link) => link.into === into).length;
  if (merging > from.outs.length) return into;
  return isSide || from.kind === "frame" ? out : from;
}

function schedule(blocks: Block[], trunks: Map<Link, Trunk>, room: number): Block[][] {
  const order = depthFirst(blocks, () => 0);
  const below = longestWays(order.toReversed(), (block) => block.outs.map(({ to }) => to));
  const firstRow = firstRows(order, below);
  const rows: Block[][] = [];
  let open: Link[] = [];
  const add = (row: Block[]) => {
    if (!row.length) return;
    for (const block of row) block.row = rows.length;
    rows.push(sortedBy(row, (block) => blocks.indexOf(block)));
    open = [...open.filter(({ to }) => to.row < 0), ...row.flatMap(({ outs }) => outs)];
  };
  const fits = (row: Block[]) => {
    const passing = new Set(open.filter(({ to }) => !row.includes(to)).map((link) => trunks.get(link)));
    return widthOf(row) + GAP * passing.size <= room;
  };
  add(blocks.filter(({ kind }) => kind === "entry"));
  // Short branches come first, and each is finished before the next begins. That keeps links short.
  let waiting = depthFirst(blocks, below).filter(({ kind }) => kind === "card" || kind === "frame");
  for (let turn = rows.length; waiting.length; turn += 1) {
    const row = waiting.filter((block) => firstRow(block) <= turn && block.ins.every(({ from }) => from.row >= 0));
    let taken = 1;
    for (let more = 2; more <= row.length && widthOf(row.slice(0, more)) <= room; more += 1)
      if (fits(row.slice(0, more))) taken = more;
    const isTangled = new Set(open.map((link) => trunks.get(link))).size > MOST_TRUNKS;
    add(isTangled ? row : row.slice(0, taken));
    waiting = waiting.filter((block) => block.row < 0);
  }
  add(blocks.filter(({ kind }) => kind === "exit"));
  return rows;
}

/** Return a topological order that follows each branch as far as it can, the one with the least `rank` first. */
function depthFirst(blocks: Block[], rank: (block: Block) => number): Block[] {
  const done = new Set<Block>();
  const starts = blocks.filter(({ ins }) => !ins.length);
  const stack = sortedBy(starts, ({ isTagged }) => Number(isTagged)).reverse();
  for (let block = stack.pop(); block; block = stack.pop()) {
    done.add(block);
    const next = sortedBy(new Set(block.outs.map(({ to }) => to)), rank).reverse();
    stack.push(...next.filter(({ ins }) => ins.every(({ from }) => done.has(from))));
  }
  return [...done];
}

function longestWays(order: Block[], before: (block: Block) => Block[]): (block: Block) => number {
  const lengths = new Map<Block, number>();
  const length = (block: Block) => lengths.get(block) ?? 0;
  for (const block of order) lengths.set(block, 1 + Math.max(-1, ...before(block).map(length)));
  return length;
}

/** A source moves down towards the node where it joins another. A shared branch for errors moves to the bottom. */
function firstRows(order: Block[], below: (block: Block) => number): (block: Block) => number {
  const above = longestWays(order, (block) => block.ins.map(({ from }) => from));
  const last = Math.max(...order.map(above));
  const onlySource = new Map<Block, Block | undefined>();
  for (const block of order) {
    const sources = block.ins.length ? block.ins.map(({ from }) => onlySource.get(from)) : [block];
    onlySource.set(block, new Set(sources).size === 1 ? sources[0] : undefined);
  }
  const latest = new Map<Block, number>();
  for (const block of order.toReversed()) {
    const meetings = block.outs.flatMap(({ to }) => latest.get(to) ?? []);
    if (block.ins.length > MOST_THAT_MEET) continue;
    if (!onlySource.get(block)) latest.set(block, above(block));
    else if (meetings.length) latest.set(block, Math.min(...meetings) - 1);
  }
  return (block) => (block.ins.length ? 0 : (latest.get(block) ?? (block.isTagged ? last - below(block) : 0)));
}
