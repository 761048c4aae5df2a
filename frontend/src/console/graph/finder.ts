// Find a node by typing a part of its name or kind.

import { h, setLongText } from "../parts/dom.js";

type Nodes = readonly { name: string; kind: string }[];

/** Return the nodes that match, the best first: by the whole name, its beginning, a part of it, and the kind. */
export function matches(nodes: Nodes, typed: string): number[] {
  const wanted = typed.trim().toLowerCase();
  if (!wanted) return [];
  const ranks = nodes.map((node) => {
    const name = node.name.toLowerCase();
    return [
      name === wanted,
      name.startsWith(wanted),
      name.includes(wanted),
      node.kind.toLowerCase().includes(wanted),
    ].indexOf(true);
  });
  return [...ranks.keys()].filter((node) => ranks[node] >= 0).sort((a, b) => ranks[a] - ranks[b]);
}

export function finder(
  nodes: Nodes,
  mark: (found: number[], current: number | undefined) => void,
  open: (node: number) => void,
) {
  const title = "Find a node (/). Up and down go through the matches, and Enter opens one.";
  const input = h("input", {
    class: "sw-input",
    type: "search",
    placeholder: "Find a node",
    "aria-label": "Find a node",
    title,
    spellcheck: "false",
  });
  const result = h("span", { class: "sw-found sw-soft sw-short", "aria-live": "polite" });
  let found: number[] = [];
  let at = 0;
  const show = (index: number) => {
    found = matches(nodes, input.value);
    at = found.length ? (index + found.length) % found.length : 0;
    if (found.length) setLongText(result, `${at + 1} of ${found.length}: ${nodes[found[at]].name}`);
    else setLongText(result, input.value.trim() ? "no such node" : "");
    mark(found, found[at]);
  };
  const clear = () => {
    input.value = "";
    show(0);
  };
  input.addEventListener("input", () => show(0));
  input.addEventListener("keydown", (event) => {
    if (event.isComposing) return;
    if (event.key === "ArrowDown") show(at + 1);
    else if (event.key === "ArrowUp") show(at - 1);
    else if (event.key === "Escape") clear();
    else if (event.key === "Enter" && found.length) {
      open(found[at]);
      clear();
    } else return;
    event.preventDefault();
  });
  return { element: h("span", { class: "sw-finder" }, result, input), focus: () => input.focus() };
}
