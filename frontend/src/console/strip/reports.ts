// Show the reports of requests: what was dropped, changed or refused.

import { h } from "../parts/dom.js";
import { counted, duration } from "../parts/format.js";

export interface Account {
  complete?: boolean;
  seconds: number;
  /** All that the run has dropped, and the same in words. */
  losses?: { place: string; cause: string; items: number }[];
  lost?: string;
  held_by?: string[];
  problem?: string | null;
  failure?: string;
}
export interface Checkpoint extends Account {
  committed: boolean;
  id: number;
}
export interface Change {
  field: string;
  old: string;
  new: string;
  live: boolean;
}
export interface Plan {
  changes: Change[];
  refused: string[];
  notes?: string[];
}
export interface Reload extends Plan {
  applied?: boolean;
  version: number;
  epoch: number;
}

function sentenceOf({ complete, seconds, lost, held_by: holders = [], problem, failure }: Account): string {
  if (failure) return `After ${duration(seconds)}, not complete: the run has failed.`; // its panel says the rest
  const unsaved = problem ? ` Its end is not in a checkpoint: ${problem}` : "";
  const by = holders.length ? `, held by ${holders.join(", ")}` : "";
  if (lost) return `After ${duration(seconds)}: ${lost}${by}.${unsaved}`;
  if (complete === false) return `After ${duration(seconds)}, not complete${by}.`;
  return `In ${duration(seconds)}, nothing dropped.${unsaved}`;
}

export function accountOf(account: Account) {
  const { losses = [] } = account;
  const sentence = sentenceOf(account);
  const rows = losses
    .filter(({ items }) => items)
    .map(({ place, items }) => [place.replace(" -> ", " → "), counted(items, "item")]);
  return { sentence, left: rows.length ? list("sw-left", rows) : null };
}

export function changesOf(changes: Change[], heads = ["Now", "Then"]) {
  if (!changes.length) return null;
  return h(
    "table",
    { class: "sw-diff" },
    h("thead", {}, h("tr", {}, ...["Field", ...heads].map((name) => h("th", { scope: "col" }, name)))),
    h(
      "tbody",
      {},
      ...changes.map(({ field, old, new: then, live }) =>
        h(
          "tr",
          {},
          h("th", { scope: "row" }, field),
          h("td", { class: "sw-old" }, h("del", {}, old)),
          h(
            "td",
            { class: "sw-new" },
            h("ins", {}, then),
            live ? "" : h("span", { class: "sw-soft" }, " not during a run"),
          ),
        ),
      ),
    ),
  );
}

export function refusalsOf(refused: string[]) {
  return h("ul", {}, ...refused.map((sentence) => h("li", {}, sentence)));
}

function list(kind: string, rows: string[][]) {
  return h(
    "table",
    { class: kind },
    h(
      "tbody",
      {},
      ...rows.map(([name, value]) =>
        h("tr", {}, h("th", { scope: "row" }, name), h("td", { class: "sw-number" }, value)),
      ),
    ),
  );
}
