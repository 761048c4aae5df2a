import { expect, test } from "vitest";
import { coloursOf, smoothed, windowFor } from "./lines.js";

test("a line keeps its colour while others come and go, and no two lines share one", () => {
  const known = new Map<string, string>();
  const [, ofB] = coloursOf(["a", "b"], known);
  expect(coloursOf(["c", "d", "b"], known)[2]).toBe(ofB);
  expect(new Set(coloursOf([..."abcdefgh"], known)).size).toBe(8);
});

test("only long spans are smoothed", () => {
  expect([119, 120, 600].map((span) => windowFor(span, [1, 5, 30, 60]))).toEqual([0, 5, 30]);
});

test("smoothing spreads a peak, and keeps gaps and steady rises", () => {
  const values = [0, 0, 9, 0, 0, NaN, 1, 2, 3];
  expect(smoothed([...values.keys()], values, 2)).toEqual([0, 3, 3, 3, 0, NaN, 1, 2, 3]);
});
