import { expect, test } from "vitest";
import type { Moment } from "./moments.js";
import { speedOf, speedText, thinnedSpeed } from "./speed.js";

function said(now: number, counter: (uptime: number) => number): string {
  const moments = Array.from({ length: now + 1 }, (_, uptime) => ({ uptime }) as Moment);
  const speed = speedOf(moments, ({ uptime }) => Math.floor(counter(uptime)), counter(now) - counter(now - 1), now);
  return speedText(speed).replace("\u202f", " ");
}

test("a slow stream has the same rate at and between its items", () => {
  for (let now = 20; now < 70; now += 1) {
    expect(said(now, (at) => at / 4)).toBe("15/min");
    expect(said(now, (at) => 200 * Math.floor(at / 10))).toBe("20/s");
  }
  expect(said(500, (at) => at / 120)).toBe("30/h");
});

test("one item gives no rate, but its time", () => {
  expect(said(7, (at) => at / 4)).toBe("3 s ago");
});

test("a fast stream has stopped after a second, and a slow one after three of its gaps", () => {
  expect(said(21, (at) => 50 * Math.min(at, 20))).toBe("0/s");
  expect([32, 33].map((now) => said(now, (at) => Math.min(at, 20) / 4))).toEqual(["15/min", "0/s"]);
});

test("among thinned moments, a stream that has just stopped or begun has its new rate, and a slow one its mean", () => {
  const rateOf = (...counts: number[]) => {
    const moments = [0, 1000, 1992, 1999, 2000].map((uptime, i) => ({ uptime, at: counts[i] }) as Moment);
    return thinnedSpeed(moments, ({ at }) => at).rate;
  };
  expect([rateOf(0, 4000, 7900, 7900, 7900), rateOf(0, 0, 0, 35, 40), rateOf(0, 2, 4, 4, 4)]).toEqual([0, 5, 0.002]);
});
