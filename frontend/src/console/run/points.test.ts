import { expect, test } from "vitest";
import { evenly, type Point, pointsIn } from "./points.js";

const point = (at: number, seconds: number, rate: number, more = {}) =>
  ({ at, seconds, rate, peak_rate: rate, peak_at: at, ...more }) as Point;

test("a bin has the mean of the rates, by their time, and the highest of the rest", () => {
  const [bin] = evenly([point(3, 3, 8, { memory: 5 }), point(4, 1, 4, { memory: 7 })], 0, 4, 1);
  expect([bin.rate, bin.peak_rate, bin.peak_at, bin.memory, bin.backlog]).toEqual([7, 8, 3, 7, NaN]);
});

test("a long point fills all its bins, and has its peak in one", () => {
  const bins = evenly([point(8, 8, 2, { peak_rate: 9, peak_at: 3 })], 0, 8, 4);
  expect(bins.map(({ rate, peak_rate }) => `${rate} ${peak_rate}`)).toEqual(["2 2", "2 9", "2 2", "2 2"]);
});

test("nothing is known of the time between two runs", () => {
  expect(evenly([point(2, 2, 5), point(8, 2, 5)], 0, 8, 4).map(({ rate }) => rate)).toEqual([5, NaN, NaN, 5]);
});

test("the kernel's points are put in order, also if its clock was set back", () => {
  const points = pointsIn({ points: { at: [9, 2], age: [-1, 0] }, edits: [], runs: [] });
  expect(points).toEqual([
    { at: 2, age: 0 },
    { at: 9, age: NaN },
  ]);
});
