// These groups can be folded into one card: the user's parts, parallel branches, and the plain chains of a large graph.
// Two groups are apart, or one is inside the other.

import { nodeOf, portOf } from "../run/port_names.js";
import { kept } from "./layout/blocks.js";
import { isSidePort } from "./layout/place.js";

export interface Outline {
  /** In topological order. */
  nodes: readonly { name: string; part?: string[] }[];
  edges: readonly { source: string; target: string }[];
}

export interface Group {
  kind: "part" | "branches" | "chain";
  name: string;
  nodes: number[];
  /** Of branches, which begin at the same node or at sources, and lead to the same nodes. */
  branches?: number[][];
}

/** A graph of up to so many nodes begins with all of them in view. */
export const MANY_NODES = 40;
const MANY_BRANCHES = 6;
const SHORTEST_CHAIN = 3;

interface Neighbours {
  before: Set<number>;
  after: Set<number>;
  /** Those after it, without the ones that get only its errors and late items. */
  main: Set<number>;
}

export function endsOf({ nodes, edges }: Outline): [number, number][] {
  const index = Object.fromEntries(nodes.map(({ name }, i) => [name, i]));
  return edges.map(({ source, target }) => [index[nodeOf(source)], index[nodeOf(target)]]);
}

/** Return all groups, each before those inside it. */
export function groupsOf(outline: Outline): Group[] {
  const near = outline.nodes.map((): Neighbours => ({ before: new Set(), after: new Set(), main: new Set() }));
  endsOf(outline).forEach(([from, to], edge) => {
    near[to].before.add(from);
    near[from].after.add(to);
    if (!isSidePort(portOf(outline.edges[edge].source))) near[from].main.add(to);
  });
  const parts = partsOf(outline, near, [...near.keys()], 0);
  const innermost = new Map(parts.flatMap((part) => part.nodes.map((node) => [node, part] as const)));
  const together = (nodes: number[]) => new Set(nodes.map((node) => innermost.get(node))).size === 1;
  const branches = branchesOf(near).filter(({ nodes }) => together(nodes));
  const chains = near.length > MANY_NODES ? chainsOf(outline, near, together) : [];
  return [...parts, ...branches, ...chains].sort((a, b) => b.nodes.length - a.nodes.length);
}

/** A part that items leave and enter again is drawn in pieces, so that all wires run one way. As in drawing/sketch.py. */
function partsOf(outline: Outline, near: Neighbours[], nodes: number[], depth: number): Group[] {
  const owner = (node: number) => outline.nodes[node].part?.[depth] ?? node;
  const next = new Map<string | number, Set<string | number>>();
  const stages: number[] = [];
  for (const node of nodes) {
    const senders = [...near[node].before].filter((sender) => sender in stages);
    const isOther = (sender: number) => owner(sender) !== owner(node);
    for (const sender of senders.filter(isOther)) kept(next, owner(sender), () => new Set()).add(owner(node));
    stages[node] = Math.max(0, ...senders.map((sender) => stages[sender] + Number(isOther(sender))));
  }
  const names = [...new Set(nodes.map(owner))].filter((name) => typeof name === "string");
  return names.flatMap((name) => {
    const reached = new Set(next.get(name));
    for (const each of reached) for (const further of next.get(each) ?? []) reached.add(further);
    const pieces = new Map<number, number[]>();
    for (const node of nodes)
      if (owner(node) === name) kept(pieces, reached.has(name) ? stages[node] : 0, () => []).push(node);
    return [...pieces.values()].flatMap((inside): Group[] => [
      { kind: "part", name, nodes: inside },
      ...partsOf(outline, near, inside, depth + 1),
    ]);
  });
}

/** A branch is a node with everything that gets items only through it. */
function branchesOf(near: Neighbours[]): Group[] {
  const parallel = new Map<string, number[][]>();
  near.forEach(({ before: [fork, second] }, head) => {
    if (second !== undefined) return;
    if (fork !== undefined && (near[fork].main.size === 1 || !near[fork].main.has(head))) return;
    const branch = new Set([head]);
    for (const node of branch)
      for (const next of near[node].after)
        if ([...near[next].before].every((sender) => branch.has(sender))) branch.add(next);
    const exits = new Set([...branch].flatMap((node) => [...near[node].after]).filter((node) => !branch.has(node)));
    kept(parallel, `${fork} ${[...exits].sort()}`, () => []).push([...branch]);
  });
  return [...parallel.values()].flatMap(bySize).flatMap(ofBranches);
}

/** Part many branches of the same size from the others. */
function bySize(branches: number[][]): number[][][] {
  const sizes = [...new Set(branches.map(({ length }) => length))];
  const alike = sizes.map((size) => branches.filter(({ length }) => length === size));
  const many = alike.filter(({ length }) => length >= MANY_BRANCHES);
  return [...many, branches.filter((branch) => !many.some(([first]) => first.length === branch.length))];
}

function ofBranches(branches: number[][]): Group[] {
  return branches.length > 1
    ? [{ kind: "branches", name: `${branches.length} branches`, nodes: branches.flat(), branches }]
    : [];
}

/** Return what stays of a group when `node` is taken out: the other branches, if it has some. */
export function without(group: Group, node: number): Group[] {
  if (!group.nodes.includes(node)) return [group];
  return ofBranches(group.branches?.filter((branch) => !branch.includes(node)) ?? []);
}

/** A chain has steps with one sender and one receiver each. */
function chainsOf(outline: Outline, near: Neighbours[], together: (nodes: number[]) => boolean): Group[] {
  const chainOf = new Map<number, number[]>();
  near.forEach(({ before, main }, node) => {
    if (before.size !== 1 || main.size !== 1) return;
    const [sender] = before;
    const goesOn = near[sender].main.has(node) && together([sender, node]);
    kept(chainOf, node, () => (goesOn && chainOf.get(sender)) || []).push(node);
  });
  return [...new Set(chainOf.values())]
    .filter(({ length }) => length >= SHORTEST_CHAIN)
    .map((nodes) => ({ kind: "chain", name: outline.nodes[nodes[0]].name, nodes }));
}

/** Return the groups that a large graph begins with folded: parts, many equal branches, and chains, until few cards are left. */
export function foldedAtFirst({ nodes: { length } }: Outline, groups: Group[]): Group[] {
  const rounds: ((group: Group) => boolean)[] = [
    ({ kind, nodes }) => kind === "part" && (nodes.length <= MANY_NODES || nodes.length <= length / 2),
    ({ nodes, branches = [] }) =>
      branches.length >= MANY_BRANCHES &&
      nodes.length < length &&
      branches.every((branch) => branch.length === branches[0].length),
    ({ kind }) => kind === "chain",
  ];
  const folded: Group[] = [];
  const hidden = new Set<number>();
  for (const isWanted of rounds) {
    if (length - hidden.size + folded.length <= MANY_NODES) break;
    for (const group of groups.filter(isWanted)) {
      if (hidden.has(group.nodes[0])) continue;
      folded.push(group);
      for (const node of group.nodes) hidden.add(node);
    }
  }
  return folded;
}

/** Return what "Fold all" folds. One card for everything says little, so that is the last choice. */
export function mainGroupsOf(outline: Outline, groups: Group[]): Group[] {
  const inner = groups.filter(({ nodes }) => nodes.length < outline.nodes.length);
  const choices = [foldedAtFirst(outline, groups), inner.filter(({ kind }) => kind === "part"), inner];
  return choices.find(({ length }) => length) ?? groups;
}
