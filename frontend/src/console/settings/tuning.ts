// The arguments of nodes in the tab Settings, by node. Of a large graph only some nodes are drawn, and a search finds the others.

import { h, setText, setVisible } from "../parts/dom.js";
import { counted } from "../parts/format.js";
import type { Writer } from "../parts/names.js";
import type { GraphNode } from "../run/messages.js";
import { fieldList } from "./fields.js";
import { type Draft, isTuned, type Setting } from "./form.js";

const FEW = 4; // so many nodes need no search
const MOST = 20;

export function tuningList(nodes: GraphNode[], draft: Draft, changed: () => void, write: Writer) {
  const kinds = Object.fromEntries(nodes.map(({ name, kind }) => [name, kind]));
  const fields = fieldList(draft, changed, write);
  const search = h("input", { type: "search", class: "sw-input", placeholder: "Find a node or argument" });
  search.setAttribute("aria-label", search.placeholder);
  search.addEventListener("input", changed);
  const how = h("span", { class: "sw-set-hint" }, "· write times as 70s or 2min");
  const more = h("p", { class: "sw-set-hint", role: "status" });
  const element = h(
    "div",
    { class: "sw-set-tuning" },
    h("div", { class: "sw-set-heading" }, h("h3", {}, "Arguments of nodes ", how), search),
    fields.element,
    more,
  );

  const show = (settings: Setting[], locked: boolean) => {
    const all = settings.filter(({ node }) => node);
    const words = search.value.toLowerCase().split(/\s+/);
    const found = all.filter((each) => words.every((word) => textOf(each, kinds[each.node]).includes(word)));
    const drawn = nodesToDraw(found, draft);
    fields.show(
      found.filter(({ node }) => drawn.has(node)),
      locked,
      kinds,
    );
    const left = nodesOf(found).length - drawn.size;
    if (left) setText(more, `${counted(left, "more node")}: search to find them.`);
    else setText(more, found.length ? "" : "Nothing matches.");
    setVisible(search, nodesOf(all).length > FEW);
    setVisible(element, all.length > 0);
  };
  return { element, show };
}

/** Return the first nodes, but before all others those that are edited or tuned. */
export function nodesToDraw(settings: Setting[], draft: Draft): Set<string> {
  const edited = settings.filter((each) => draft.differs(each));
  return new Set(nodesOf([...edited, ...settings.filter(isTuned), ...settings]).slice(0, MOST));
}

function nodesOf(settings: Setting[]): string[] {
  return [...new Set(settings.map(({ node }) => node))];
}

function textOf(setting: Setting, kind: string): string {
  const withoutSection = setting.name.slice(setting.name.indexOf(".") + 1);
  return `${withoutSection} ${kind} ${isTuned(setting) ? "tuned" : ""}`.toLowerCase();
}
