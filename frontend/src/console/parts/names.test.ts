// @vitest-environment happy-dom
import { expect, test } from "vitest";
import type { Topology } from "../run/messages.js";
import { h } from "./dom.js";
import { linkWriter, naming } from "./names.js";
import { Selection } from "./selection.js";

function setUp(...names: string[]) {
  const topology = { nodes: names.map((name) => ({ name })) } as Topology;
  const selection = new Selection(topology);
  return { selection, write: linkWriter({ topology }, selection), element: h("p") };
}

test("a declared name is marked once, and only as a whole word", () => {
  expect(naming("inside in, 2 are in use", ["in", "in", null])).toEqual(["inside ", { node: "in" }, ", 2 are in use"]);
  expect(naming("dedup_orders and orders-2", ["orders", ""])).toEqual(["dedup_orders and orders-2"]);
});

test("only declared nodes of the graph become links, and names are never markup", () => {
  const { write, element } = setUp("items", "<b>");
  write(element, naming("<b> got items from gone", ["<b>", "gone"]));
  expect(element.textContent).toBe("<b> got items from gone");
  expect([...element.querySelectorAll("*")].map((each) => each.textContent)).toEqual(["<b>"]);
});

test("a link stays while its sentence changes, and chooses the node that it names now", () => {
  const { write, element, selection } = setUp("a", "b");
  write(element, ["1 at ", { node: "a" }]);
  const link = element.children[0];
  write(element, ["2 at ", { node: "b" }]);
  link.dispatchEvent(new KeyboardEvent("keydown", { key: "Enter" }));
  expect(selection.current).toEqual({ kind: "node", name: "b" });
  write(element, "none");
  expect(element.innerHTML).toBe("none");
});
