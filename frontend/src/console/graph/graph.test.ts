import { expect, test } from "vitest";
import { Camera } from "./camera.js";
import { matches } from "./finder.js";
import { around, overlap } from "./geometry.js";
import { foldedAtFirst, groupsOf, type Outline } from "./groups.js";
import { place } from "./layout/place.js";
import { linesOf, ROOMY } from "./layout/sizes.js";
import { paperFor } from "./paper.js";
import { shapeOf } from "./shape.js";

/** Make a graph of chains such as "a b.error c". */
function graph(...chains: string[]): Outline {
  const rows = chains.map((chain) => chain.split(" ").map((word) => word.split(".")));
  return {
    nodes: [...new Set(rows.flat().map(([name]) => name))].map((name) => ({ name })),
    edges: rows.flatMap((row) =>
      row.slice(1).map(([name], i) => ({ source: `${row[i][0]}.${row[i][1] ?? "out"}`, target: `${name}.in` })),
    ),
  };
}

const flights = graph("in parse delayed hourly board", "delayed sum year", "parse.error bad", "hourly.late late");
const fan = (branches: number) => graph(...Array.from({ length: branches }, (_, i) => `in.p${i} a${i} b${i} end`));
const grouped = (outline: Outline) =>
  groupsOf(outline).map(({ nodes }) => nodes.map((i) => outline.nodes[i].name).join(" "));

test("branches are parallel if they begin and end alike, and an error port begins none", () => {
  expect(grouped(flights)).toEqual(["hourly board late sum year"]);
  expect(grouped(graph("in a end", "in b end", "in c other"))).toEqual(["a b"]);
  expect(grouped(graph("a end", "b end"))).toEqual(["a b"]);
  expect(grouped(graph("in a b", "in b"))).toEqual([]);
});

const unfolded = (outline: Outline) => shapeOf(outline, groupsOf(outline), []);
const chain = (nodes: number) => graph(Array.from({ length: nodes }, (_, i) => `n${i}`).join(" "));
const inCell = (outline: Outline, width: number) => paperFor(unfolded(outline), { width, height: 0 }, Infinity);

function atFirst(outline: Outline) {
  const groups = groupsOf(outline);
  return shapeOf(outline, groups, foldedAtFirst(outline, groups));
}

function inParts({ nodes, edges }: Outline, partOf: (node: number) => string[]): Outline {
  return { edges, nodes: nodes.map((node, i) => ({ ...node, part: partOf(i) })) };
}

test("folded branches become one card, and their edges one wire on each side", () => {
  const { cards, wires } = atFirst(fan(30));
  expect(cards.map(({ nodes }) => nodes.length)).toEqual([1, 60, 1]);
  expect(wires.map(({ out, edges }) => [out, edges.length])).toEqual([
    [null, 30],
    ["out", 30],
  ]);
});

test("nothing is folded up to 40 nodes, and above that parts fold before chains do", () => {
  const sizes = (outline: Outline) => atFirst(outline).cards.map(({ nodes }) => nodes.length);
  expect([sizes(fan(19)).length, sizes(chain(40)).length]).toEqual([40, 40]);
  expect(sizes(chain(41))).toEqual([1, 39, 1]);
  expect(sizes(inParts(chain(41), (node) => (node < 38 ? ["first"] : [])))).toEqual([38, 1, 1, 1]);
  expect(sizes(inParts(chain(50), (node) => ["all", node < 20 ? "a" : "b"]))).toEqual([20, 30]);
});

test("a part that items leave and enter again folds in pieces", () => {
  const outline = inParts(chain(5), (node) => (node === 2 ? [] : ["client"]));
  const groups = groupsOf(outline);
  expect(shapeOf(outline, groups, groups).cards.map(({ name }) => name)).toEqual(["client", "n2", "client"]);
});

test("only edges to a shared receiver of errors become tags, and only in a larger graph", () => {
  const sides = ["b.error dead", "c.late dead", "c.error own"];
  const tags = (main: string) =>
    unfolded(graph(main, ...sides))
      .wires.slice(-3)
      .map(({ isTag }) => isTag);
  expect(tags("a b c d e f g")).toEqual([true, true, false]);
  expect(tags("a b c d")).toEqual([false, false, false]);
});

test.each(["right", "down"] as const)("cards lie apart when wires run %s, whatever the names", (direction) => {
  for (const outline of [flights, fan(9), graph("__proto__ constructor c d", "__proto__ d", "__proto__.error d")]) {
    const { boxes, ways, width, height } = place(unfolded(outline), direction, ROOMY, 850);
    for (const box of boxes) expect(boxes.filter((other) => overlap(box, other))).toEqual([box]);
    for (const box of [...boxes, ...ways.map(around)]) {
      expect(Math.min(box.x, box.y, width - box.x - box.width, height - box.y - box.height)).toBeGreaterThan(0);
    }
  }
});

test("a name breaks between its words, and loses its middle only after three lines", () => {
  expect(linesOf("revenue_per_minute", 12, 110)).toEqual(["revenue_per_", "minute"]);
  expect(linesOf("revenuePerMinuteEu", 12, 110)).toEqual(["revenuePer", "MinuteEu"]);
  expect(linesOf(`${"word_".repeat(20)}end`, 12, 110).join("")).toMatch(/^word_.*….*end$/);
});

test.each([
  [300, "down"],
  [850, "right"],
  [2200, "right"],
])("at %d px a small graph runs %s, and is whole", (width, direction) => {
  const paper = inCell(flights, width);
  const camera = new Camera(() => {});
  camera.frame(paper, paper.placed.boxes[0]);
  expect([paper.placed.direction, camera.seesAll]).toEqual([direction, true]);
});

test("a scroll bar that appears moves no card", () => {
  const before = inCell(fan(12), 850);
  expect(paperFor(unfolded(fan(12)), { width: 835, height: 0 }, Infinity, before).placed).toBe(before.placed);
});

test("in a tab the drawing takes the height that it is given, and grows", () => {
  const paper = paperFor(unfolded(flights), { width: 1600, height: 700 }, Infinity);
  expect(paper.height).toBe(700);
  expect(paper.scale).toBeGreaterThan(inCell(flights, 1600).scale);
});

test("zooming keeps the point under the pointer, and panning stops at the border", () => {
  const camera = new Camera(() => {});
  const paper = inCell(fan(90), 500);
  camera.frame(paper, paper.placed.boxes[90]);
  const under = () => camera.view.y + 50 / camera.scale;
  const before = under();
  camera.zoom(2, { x: 100, y: 50 });
  expect(under()).toBeCloseTo(before);
  camera.pan(-1e6, 0);
  expect(camera.view.x).toBe(0);
});

test("the best match comes first, and what is typed is no pattern", () => {
  const nodes = ["other", "remap", "maps", "Map"].map((name) => ({ name, kind: "Map" }));
  expect([" map", ".*", ""].map((typed) => matches(nodes, typed))).toEqual([[3, 2, 1, 0], [], []]);
});
