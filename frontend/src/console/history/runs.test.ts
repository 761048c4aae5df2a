// @vitest-environment happy-dom
import { expect, test } from "vitest";
import { Selection } from "../parts/selection.js";
import type { Link } from "../run/link.js";
import type { Store } from "../run/store.js";
import { runsNotice } from "./runs.js";

test("the line about an earlier run stays closed until another run has ended", () => {
  const earlier = [{ at: 1, outcome: "was killed", is_bad: true }];
  const store = {
    topology: { nodes: [] },
    earlier,
    run: 1,
    now: () => 9,
    moment: null,
    earlierRun: null,
    recorded: null,
  } as unknown as Store;
  const { element, update } = runsNotice({ store } as Link, new Selection(store.topology));
  update();
  expect(element.hidden).toBe(false);
  element.querySelector<HTMLElement>("[data-do=close-earlier]")?.click();
  update();
  expect(element.hidden).toBe(true);
  earlier.push({ ...earlier[0], at: 2 });
  update();
  expect(element.hidden).toBe(false);
});
