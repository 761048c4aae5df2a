// What is drawn: a card for each node or collapsed group of branches, and the wires between the cards.

import { nodeOf, portOf } from "../layout.js";

export interface Outline {
  nodes: readonly { name: string }[];
  edges: readonly { source: string; target: string }[];
}

/** Branches that begin at the same node, or at sources, and lead to the same nodes. */
export interface Group {
  branches: number[][];
  nodes: number[];
}

export interface Card {
  nodes: number[];
  group: Group | null;
}

/** One edge, or all edges between a collapsed group and another card. A port is null if it stands for several. */
export interface Wire {
  from: number;
  to: number;
  out: string | null;
  into: string | null;
  edges: number[];
}

export interface Shape {
  cards: Card[];
  wires: Wire[];
  /** The card of each node. */
  cardOf: number[];
}

export const MANY_NODES = 40;
const MANY_BRANCHES = 6;

export function isSidePort(port: string | null): boolean {
  return port === "error" || port === "late";
}

function endsOf({ nodes, edges }: Outline): [number, number][] {
  const index = Object.fromEntries(nodes.map(({ name }, i) => [name, i]));
  return edges.map(({ source, target }) => [index[nodeOf(source)], index[nodeOf(target)]]);
}

/** Return all groups, the largest first. A branch is a node with everything that gets items only through it. */
export function groupsOf(outline: Outline): Group[] {
  const before = outline.nodes.map(() => new Set<number>());
  const after = outline.nodes.map(() => new Set<number>());
  const aside = new Set<number>();
  endsOf(outline).forEach(([from, to], edge) => {
    before[to].add(from);
    after[from].add(to);
    if (isSidePort(portOf(outline.edges[edge].source))) aside.add(to);
  });
  const parallel = new Map<string, number[][]>();
  before.forEach(([fork, second], head) => {
    if (second !== undefined || aside.has(head) || after[fork]?.size === 1) return;
    const branch = new Set([head]);
    for (const node of branch) {
      for (const next of after[node]) if ([...before[next]].every((sender) => branch.has(sender))) branch.add(next);
    }
    const exits = new Set([...branch].flatMap((node) => [...after[node]]).filter((node) => !branch.has(node)));
    const key = `${fork} ${[...exits].sort()}`;
    parallel.set(key, [...(parallel.get(key) ?? []), [...branch]]);
  });
  return grouped([...parallel.values()].flatMap(bySize));
}

/** Part many branches of the same size from the others. */
function bySize(branches: number[][]): number[][][] {
  const sizes = [...new Set(branches.map(({ length }) => length))];
  const alike = sizes.map((size) => branches.filter(({ length }) => length === size));
  const many = alike.filter(({ length }) => length >= MANY_BRANCHES);
  return [...many, branches.filter((branch) => !many.some(([first]) => first.length === branch.length))];
}

/** Return the groups without the branches that have `node`, so that it is never collapsed. */
export function without(groups: Group[], node: number): Group[] {
  return grouped(groups.map(({ branches }) => branches.filter((branch) => !branch.includes(node))));
}

function grouped(parallel: number[][][]): Group[] {
  return parallel
    .filter((branches) => branches.length > 1)
    .map((branches) => ({ branches, nodes: branches.flat() }))
    .sort((a, b) => b.nodes.length - a.nodes.length);
}

/** Return the groups that a large graph begins with collapsed: those of many branches of the same size. */
export function repetitive(outline: Outline, groups: Group[]): Group[] {
  if (outline.nodes.length < MANY_NODES) return [];
  return groups.filter(
    ({ branches, nodes }) =>
      branches.length >= MANY_BRANCHES &&
      nodes.length < outline.nodes.length &&
      branches.every((branch) => branch.length === branches[0].length),
  );
}

/** Return cards and wires. `collapsed` has the largest group first, which hides those inside it. */
export function shapeOf(outline: Outline, collapsed: Group[]): Shape {
  const cards: Card[] = [];
  const cardOf: number[] = [];
  outline.nodes.forEach((_, node) => {
    if (node in cardOf) return;
    const group = collapsed.find(({ nodes }) => nodes.includes(node)) ?? null;
    const nodes = group?.nodes ?? [node];
    for (const member of nodes) cardOf[member] = cards.length;
    cards.push({ nodes, group });
  });
  const wires = new Map<string | number, Wire>();
  endsOf(outline).forEach(([sender, receiver], edge) => {
    const from = cardOf[sender];
    const to = cardOf[receiver];
    if (from === to) return;
    const out = portOf(outline.edges[edge].source);
    const into = portOf(outline.edges[edge].target);
    const key = cards[from].group || cards[to].group ? `${from} ${to}` : edge;
    const wire = wires.get(key) ?? { from, to, out, into, edges: [] };
    if (wire.out !== out) wire.out = null;
    if (wire.into !== into) wire.into = null;
    wire.edges.push(edge);
    wires.set(key, wire);
  });
  return { cards, wires: [...wires.values()], cardOf };
}
