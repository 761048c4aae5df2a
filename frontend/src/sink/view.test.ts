// @vitest-environment happy-dom

import { expect, test, vi } from "vitest";
import { extent, type Page, type Query, sortedBy, turned } from "./query.js";
import { View } from "./view.js";

const query: Query = { sort: "name", descending: false, bars: null, rows: 2, start: 0 };

function page(...names: string[]): Page {
  const rows = names.map((id, index) => ({ id, place: index + 1, cells: [id], exact: [null], bar: null }));
  return { columns: [{ name: "name", numbers: false }], rows, total: 1001, note: "" };
}

function showing(...names: string[]): View {
  const view = new View({ name: "board", kind: "Latest", query }, () => {});
  view.show({ page: page(...names), query });
  return view;
}

test("numbers are sorted greatest first, and a second click turns the order round", () => {
  const column = { name: "delay", numbers: true };
  const once = sortedBy({ ...query, start: 4 }, column);
  expect(once).toMatchObject({ sort: "delay", descending: true, start: 0 });
  expect(sortedBy(once, column).descending).toBe(false);
});

test("pages end at the first and the last row", () => {
  expect([-1, 1, 9].map((pages) => turned(query, pages, 5).start)).toEqual([0, 2, 4]);
  expect(extent(page("a", "b"), { ...query, start: 2 })).toBe("3–4 of 1,001 rows");
});

test("a row that overtakes another keeps its element and slides up", () => {
  const animate = vi.fn();
  HTMLElement.prototype.animate = animate;
  const view = showing("a", "b");
  const second = view.element.querySelectorAll("tbody tr")[1];
  view.show({ page: page("b", "a"), query });
  expect(view.element.querySelector("tbody tr")).toBe(second);
  expect(animate.mock.calls[0][0]).toEqual({ transform: ["translateY(100%)", "none"] });
  expect(second.querySelector("[data-moved=up]")).not.toBeNull();
});

test("text stays text, and the rows stay when the kernel reports a problem", () => {
  const view = showing("<b>a</b>");
  view.show({ problem: "no store" });
  expect(view.element.querySelector(".sw-sink-value")?.textContent).toBe("<b>a</b>");
  expect(view.element.textContent).toMatch(/not live.*no store/);
});

test("a failure and losses are shown as text, and stay when the kernel is gone", () => {
  const view = showing("a");
  view.show({ ended: true, trouble: { failure: "<b>broke</b>", losses: "3 items dropped" } });
  view.show({ problem: "gone" });
  expect(view.element.textContent).toMatch(/run failed.*<b>broke<\/b>3 items dropped/);
});
