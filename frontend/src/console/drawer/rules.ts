// The section Rules of an Expect: the counts of each rule, and the latest items that broke it.

import { h, type Part, setAttribute, setText, setVisible } from "../parts/dom.js";
import { clock, count, counted } from "../parts/format.js";
import type { Item } from "./items/columns.js";
import { ItemTable } from "./items/table.js";
import type { DrawerNews, Want } from "./subscription.js";

export interface Rule {
  name: string;
  at_least: number;
  checked: number;
  broken: number;
  recent_share: number | null;
  examples: { at: number; item: string; reason: string }[];
}

const ROUNDING = 1e-12;

function shareOf({ recent_share, broken, checked }: Rule): number {
  return recent_share ?? 1 - broken / Math.max(1, checked);
}

/** The share is rounded down, so that it never seems enough when it is not. */
function countsText(rule: Rule): string {
  if (!rule.checked) return "no items yet";
  const percent = Math.floor((shareOf(rule) + ROUNDING) * 10_000) / 100;
  const held = `held for ${percent}%${rule.recent_share === null ? " in all" : " lately"}`;
  const needs = `needs ${Number((rule.at_least * 100).toPrecision(10))}%`;
  return `${held}, ${needs} · ${count(rule.broken)} of ${counted(rule.checked, "item")} broke it in all`;
}

function rowOf({ at, item, reason }: Rule["examples"][number]): Item {
  return [
    `${item}\n${reason}`,
    null,
    [
      ["seen at", clock(at), false],
      ["why", reason, false], // before the item, which is often too wide to show the field that matters
      ["item", item, false],
    ],
  ];
}

function cardOf(name: string, list: Element): (rule: Rule) => void {
  const counts = h("span");
  const table = new ItemTable(`Latest items that broke ${name}`);
  const head = h("div", { class: "sw-row" }, h("strong", { class: "sw-short" }, name), counts);
  list.append(h("li", { "data-rule": name }, head, table.element));
  let shown = "";
  return (rule) => {
    setText(counts, countsText(rule));
    setAttribute(counts, "class", shareOf(rule) + ROUNDING < rule.at_least ? "sw-drawer-found" : "sw-soft");
    setVisible(table.element, rule.examples.length > 0);
    const isRead = table.element.matches(":hover") || table.element.querySelector(".sw-items-whole");
    if (isRead || shown === JSON.stringify(rule.examples)) return;
    shown = JSON.stringify(rule.examples);
    table.show(rule.examples.map(rowOf));
  };
}

export function rulesPart(node: string, want: Want): Part {
  const cards = new Map<string, ReturnType<typeof cardOf>>();
  const note = h("p", { class: "sw-drawer-note" });
  const list = h("ul", { class: "sw-drawer-kinds" });
  const onNews = ({ rules = [], problem }: DrawerNews) => {
    setText(note, problem ? `The rules are not known: ${problem}.` : "");
    // The worst rule comes first. After that, cards keep their places.
    for (const rule of [...rules].sort((a, b) => shareOf(a) - shareOf(b))) {
      if (!cards.has(rule.name)) cards.set(rule.name, cardOf(rule.name, list));
      cards.get(rule.name)?.(rule);
    }
  };
  return { element: h("div", {}, list, note), update: () => want({ rules: node }, onNews) };
}
