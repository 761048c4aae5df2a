import { expect, test, vi } from "vitest";
import { plain } from "../parts/names.js";
import type { Content, Fields, GraphNode } from "../run/messages.js";
import { heldBack } from "./frontier.js";
import { tallyText } from "./items/tab.js";
import { topOf } from "./place.js";
import { restText } from "./splits.js";
import { textToWatch } from "./state.js";
import { subjectOf } from "./subject.js";
import { Subscription } from "./subscription.js";

const node = (name: string, role: GraphNode["role"]) => ({ name, role, kind: "", ins: ["in"], outs: ["error", "out"] });
const edge = (source: string, target: string) => ({ source, target, capacity: 9 });
const shape = {
  nodes: [node("a", "source"), node("b", "source"), node("x.y", "step"), node("good", "sink"), node("bad", "sink")],
  edges: [edge("a.out", "x.y.in"), edge("b.out", "x.y.in"), edge("x.y.out", "good.in"), edge("x.y.error", "bad.in")],
};

test("a node shows its output first, and only connected ports", () => {
  expect(subjectOf(shape, { kind: "node", name: "x.y" }).ports).toEqual(["x.y.out", "x.y.in", "x.y.error"]);
  expect(subjectOf(shape, { kind: "port", name: "a.error" }).ports).toEqual([]);
});

test("the edge and the sink of refused items lead to the reasons", () => {
  expect(subjectOf(shape, { kind: "node", name: "bad" }).refusers).toContain("x.y");
  expect(subjectOf(shape, { kind: "edge", name: "x.y.error -> bad.in" }).hasRefusals).toBe(true);
  expect(subjectOf(shape, { kind: "edge", name: "x.y.out -> good.in" }).hasRefusals).toBe(false);
});

test.each([
  [[9, 5, 5, 5], 0, "The source b holds"],
  [[9, 1, 9, 9], 0, "The source a holds"],
  [[9, NaN, NaN, NaN], 0, "The source b holds"],
  [[9, 9, 9, 5], 0, "x.y holds it back: it keeps 4 items"],
  [[9, 9, 9, 5], 7, "good holds it back, with 7 items"],
])("frontiers %j with %i queued are explained", (frontiers, queued, said) => {
  expect(plain(heldBack(shape, { frontiers, newest: 10, queued: [0, 0, queued], held: [0, 0, 4] }, 3))).toContain(said);
});

test("the frontier behind a step that sets the time does not lead to a source", () => {
  const nodes = shape.nodes.map((each) => ({ ...each, sets_time: each.name === "x.y" }));
  const frame = { frontiers: [NaN, 99, 5, 5], newest: 10, queued: [0, 0, 0], held: [0, 0, 0] };
  expect(plain(heldBack({ ...shape, nodes }, frame, 3))).toContain("x.y holds it back: it sets the event time");
});

test.each([
  ["at home below a short drawing", 300, 100, true, 300],
  ["at the lower edge of the view in a tall drawing", 1500, 100, true, 500],
  ["above a node at that edge", 1500, 700, true, 384],
  ["below that node once it has been there", 1500, 700, false, 756],
  ["below a node that is out of view", 1500, 1000, true, 1056],
])("the drawer is %s", (_, bottom, top, mayBeAbove, expected) => {
  const scene = { view: { top: 0, bottom: 800 }, drawing: { top: 50, bottom }, node: { top, bottom: top + 40 } };
  expect(topOf({ ...scene, height: 300 }, mayBeAbove)).toBe(expected);
});

test.each([true, false])("a list is called a sample only if items were left out", (searching) => {
  expect(tallyText({ passed: 9, skipped: 1, found: 8 }, searching)).toContain("sample");
  expect(tallyText({ passed: 9, skipped: 0, found: 9 }, searching)).not.toContain("sample");
});

test("the splits that are not listed are counted by state", () => {
  const listed = [{ name: "a", state: "quiet", items: 1, watermark: 1, backlog: 0, holds: true } as const];
  expect(restText({ counts: { quiet: 1 }, listed })).toBe("");
  expect(restText({ counts: { ended: 980, quiet: 1, unopened: 9000 }, listed })).toBe(
    "and 9,980 more: 9,000 not begun, 980 finished",
  );
});

test("a subscription ignores news for an earlier wish, and is silent once it wants nothing", () => {
  vi.useFakeTimers();
  const sent: Fields[] = [];
  const onNews = vi.fn();
  let tell = (_: Content) => {};
  const onContent = (listener: typeof tell) => {
    tell = listener;
    return () => {};
  };
  const subscription = new Subscription({
    store: { ended: false },
    onContent,
    request: (_, wish = {}) => sent.push(wish),
  });
  for (const port of ["a.out", "b.out", "b.out"]) subscription.want([[{ port }, onNews]]);
  for (const { view, turn } of sent) tell({ drawer: { [view]: { turn } } });
  expect(onNews.mock.calls).toEqual([[{ turn: 2 }]]);
  vi.advanceTimersByTime(6000);
  subscription.want();
  vi.advanceTimersByTime(60_000);
  expect(sent.map(({ port }) => port)).toEqual(["a.out", "b.out", "b.out", undefined]);
  vi.useRealTimers();
});

test("the items of a key are found by its text, or by the first part of a tuple, unless the key is hidden", () => {
  const keys = ["'hall'", "7", "('a, b', 7)", "(7, 'a')", "<not shown>", "None"];
  expect(keys.map(textToWatch)).toEqual(["'hall'", "7", "'a, b'", "7", "", ""]);
});
