import { expect, test } from "vitest";
import type { GraphNode } from "../run/messages.js";
import type { Store } from "../run/store.js";
import { canRepairLetters } from "./dialogs.js";
import { resultText } from "./letters.js";
import { keepersOf } from "./waiting.js";

test("the letters of a node are in the DeadLetters that its port error leads to", () => {
  const node = (name: string) => ({ name, keeps_letters: name.startsWith("dead") }) as GraphNode;
  const paths = ["parse.out tax", "parse.error note", "note.out dead", "note.error dead2", "tax.error dead2"];
  const edges = paths
    .map((path) => path.split(" "))
    .map(([source, to]) => ({ source, target: `${to}.in`, capacity: 1 }));
  const shape = { nodes: ["rows", "parse", "tax", "note", "dead", "dead2"].map(node), edges };
  const found = ["rows", "parse", "tax", "dead"].map((name) => keepersOf(shape, name));
  expect(found).toEqual([[], ["dead"], ["dead2"], ["dead"]]);
});

test.each([
  [{ given: 5 }, "5 took effect"],
  [{ given: 5, failed_again: 2, stayed: 4 }, "3 took effect, 2 came back, 4 stayed"],
  [{ given: 5, sent_late: 3, failed_again: 1 }, "5 sent, 3 of them late, 1 came back"],
])("the report %o has its title", (report, title) => {
  expect(resultText({ failed_again: 0, sent_late: 0, stayed: 0, ...report })).toBe(title);
});

test.each([
  [{}, true],
  [{ live: { ending: { word: "Drained" }, kept: {} } }, false],
  [{ live: { ending: { word: "Finished" }, kept: null } }, false],
  [{ topology: { url: "elsewhere" } }, false],
  [{ recorded: {} }, false],
  [{ moment: 3 }, false],
  [{ gone: true }, false],
])("after the end, only a finished run of this kernel with a store is repaired: %o", (other, isOffered) => {
  const live = { ending: { word: "Finished" }, kept: {} };
  const finished = { ended: true, gone: false, moment: null, topology: {}, live };
  expect(canRepairLetters({ ...finished, ...other } as unknown as Store)).toBe(isOffered);
});
