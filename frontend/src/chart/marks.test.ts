import { expect, test } from "vitest";
import { floats, Marks, written } from "./marks.js";

const numbers = (...values: number[][]) => new Float64Array(values.flat());

test("a series is drawn from left to right, and a point between two gaps gets a dot", () => {
  const marks = new Marks();
  marks.apply(
    numbers(),
    numbers([1, 0, 4, 8, 0], [2, 0, 1, 5, 0], [3, 0, 3, NaN, 0], [4, 0, 2, 6, 0], [5, 1, 0, 0, 0]),
  );
  expect(marks.columns(0, "line", [])).toMatchObject({ x: [1, 2, 3, 4], size: [0, 0, 0, 5] });
  marks.takeChanged();
  marks.apply(numbers([5]), numbers());
  expect([...marks.takeChanged()]).toEqual([1]);
});

test("hover names the label of a bar and the range of a bin", () => {
  const marks = new Marks();
  marks.apply(numbers(), numbers([1, 0, 0.75, 12345.678, 0.5]));
  expect(marks.columns(0, "bar", ["a", "b"])).toMatchObject({ label: ["b"], text: ["12,345.68"] });
  expect(marks.columns(0, "hist", []).label).toEqual(["0.5 to 1"]);
  expect([0.1 + 0.2, 2024].map(written)).toEqual(["0.3", "2024"]);
});

test("a buffer may begin at any byte", () => {
  const view = new DataView(new ArrayBuffer(11), 3);
  view.setFloat64(0, 1.5, true);
  expect([...floats(view)]).toEqual([1.5]);
});
