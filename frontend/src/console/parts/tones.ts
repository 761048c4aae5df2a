// How busy or blocked a node is, in Flink's bands: up to 10 % OK, up to 50 % LOW, above HIGH.
// Each tone has a word and an icon; only those that mean trouble have a colour. To be blocked is no trouble of a node.

import type { NodeState } from "../run/store.js";
import { setAttribute, svg } from "./dom.js";
import { count, counted, percent } from "./format.js";

export const OK_UP_TO = 0.1;
const LOW_UP_TO = 0.5;
const LEAST_WORK = 0.005; // of the time of one slot

export function band(share: number): string {
  if (share <= OK_UP_TO) return "OK";
  if (share <= LOW_UP_TO) return "LOW";
  return "HIGH";
}

/** Return how much a node works, such as "37 % busy" or "4 of 100 slots". */
export function workOf({ busy, slots, flows }: NodeState): string {
  if (slots === null) return `${percent(flows ? Math.max(busy, 1e-9) : busy)} busy`;
  const used = busy * slots;
  const works = flows || used > 0;
  const roundsToZero = used < 0.5;
  if (works && roundsToZero) return `<1 of ${counted(slots, "slot")}`;
  return `${count(used)} of ${counted(slots, "slot")}`;
}

export function toneOf(node: NodeState): { tone: string; word: string } {
  const { state, busy, slots, blocked, paused, over, cut, flows, mark } = node;
  if (state === "failed") return { tone: "failed", word: "failed" };
  if (over && cut) return { tone: "ended", word: "cut off" }; // the run ended before this node had finished
  if (state === "ended") return { tone: "ended", word: "ended" };
  if (paused) return { tone: "paused", word: "paused" };
  if (blocked > OK_UP_TO && !mark) {
    return { tone: blocked > LOW_UP_TO ? "blocked-high" : "blocked-low", word: `${percent(blocked)} blocked` };
  }
  if (busy > LOW_UP_TO) return { tone: "busy-high", word: workOf(node) };
  if (busy > OK_UP_TO) return { tone: "busy-low", word: workOf(node) };
  if (state === "blocked") return { tone: "ok", word: "blocked" };
  const used = busy * (slots ?? 1);
  if (flows || used >= LEAST_WORK) return { tone: "ok", word: workOf(node) };
  return { tone: "ok", word: state === "busy" ? "waits its turn" : "idle" };
}

const ICONS: Record<string, string> = {
  ok: "M2 6.5l2.6 2.6L10 3.4",
  "busy-low": "M2.5 7.5L6 4l3.5 3.5",
  "busy-high": "M2.5 6L6 2.5 9.5 6M2.5 10L6 6.5 9.5 10",
  "blocked-low": "M8.5 3v6M2 6h4",
  "blocked-high": "M9.5 1.5v9M6.5 1.5v9M1.5 6h3",
  paused: "M4 2.5v7M8 2.5v7",
  ended: "M3 3h6v6H3z",
  failed: "M3 3l6 6M9 3L3 9",
  short: "M6 1.8L11 10.4H1zM6 5v2.6",
  warning: "M6 2v5M6 9.6v.2",
  change: "M1.5 9h4.5V3h4.5",
  muted: "M2.5 6h7",
  lost: "M3.8 4.2a2.2 2.2 0 1 1 3.2 2q-1 .5-1 1.4M6 9.6v.2",
};

export function icon(tone = "ok") {
  const path = svg("path", { d: ICONS[tone] });
  const drawn = svg(
    "svg",
    { class: "sw-sign", viewBox: "0 0 12 12", width: 12, height: 12, "aria-hidden": "true" },
    path,
  );
  const setTone = (to: string) => {
    setAttribute(path, "d", ICONS[to]);
    setAttribute(drawn, "data-tone", to);
  };
  setTone(tone);
  return Object.assign(drawn, { setTone });
}
