import { expect, test } from "vitest";
import type { Frame } from "./frames.js";
import type { RunEvent } from "./messages.js";
import { growth, lastOf, type Moment, Timeline, withEvents } from "./moments.js";

const items = (moment: Moment) => moment.items[0];

function timelineOf(seconds: number, counter: (uptime: number) => number): Timeline {
  const timeline = new Timeline();
  for (let uptime = 0; uptime <= seconds; uptime += 0.25) {
    timeline.add(
      { uptime, wall: uptime, items: Float64Array.of(counter(uptime)) } as Frame,
      { state: "running", ready: true, reasons: [] },
      [],
    );
  }
  return timeline;
}

test("a moment a second is kept for ten minutes", () => {
  const timeline = timelineOf(1000, () => 0);
  expect([timeline.seconds.length, timeline.seconds[0].uptime]).toEqual([601, 400]);
  expect(timeline.until(500.5).at(-1)?.uptime).toBe(500);
  expect(timeline.until(3).at(-1)?.uptime).toBe(401);
});

test("numbers that come in bursts give a steady rate when they are smoothed", () => {
  const views = Array.from(
    { length: 40 },
    (_, i) => timelineOf(10 + i / 4, (uptime) => 570 * Math.floor(uptime / 0.57)).recent,
  );
  const worst = (rate: (moments: Moment[]) => number) => Math.max(...views.map((view) => Math.abs(rate(view) - 1000)));
  expect(worst((view) => growth(lastOf(view, 1.1), items, false))).toBeGreaterThan(400);
  expect(worst((view) => growth(view, items, true))).toBeLessThan(30);
});

test("a counter that falls back takes nothing from the rate", () => {
  expect(growth(timelineOf(5, (uptime) => 100 * (uptime % 3)).recent, items, false)).toBe(95);
});

test("there is no rate without two moments", () => {
  expect(growth(lastOf([], 1), items, false)).toBe(0);
  expect(growth(timelineOf(0, () => 5).recent, items, true)).toBe(0);
});

test("repeated events of a node are counted once each, and earlier lists stay as they were", () => {
  const event = (at: number) => ({ at, event: "node.restarted", node: "parse", kind: "a", times: 1 }) as RunEvent;
  const earlier = withEvents([], [event(1)]);
  expect(withEvents(earlier, [event(2), event(1)])).toEqual([{ ...event(2), times: 2 }]);
  expect(earlier).toEqual([event(1)]);
});
