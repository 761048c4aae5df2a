// The functions and expressions of a node, as the run executes them. engine/questions/code.py finds and masks them.

import { h, type Part } from "../parts/dom.js";
import { counted } from "../parts/format.js";
import type { CodePiece, NodeCode } from "../run/generated_answers.js";
import type { Link } from "../run/link.js";
import { askOnce } from "./asking.js";

function pieceOf({ name, text, note, file, line }: CodePiece): HTMLElement {
  const lines = text.split("\n").map((each, i) => h("div", { "data-line": line > 0 && line + i }, each));
  return h(
    "div",
    { class: "sw-code" },
    h("p", {}, h("strong", {}, name), file && h("span", { class: "sw-soft" }, ` ${file}, line ${line}`)),
    text && h("div", { class: "sw-drawer-code sw-code-lines" }, ...lines),
    note && h("p", { class: "sw-drawer-note" }, note),
  );
}

export function codePart(link: Link, node: string): Part {
  const note = (text: string) => h("p", { class: "sw-drawer-note" }, text);
  const element = h("div", {}, note("Asking the run…"));
  let askedAt: string | undefined;
  const update = () => {
    const edit = String(link.store.live.edited?.[node]); // an edited helper takes effect at once
    if (edit === askedAt) return;
    askedAt = edit;
    askOnce<NodeCode>(link, "code", { node }, ({ found, reason }) => {
      if (!found) return element.replaceChildren(note(`The code is not known: ${reason}`));
      element.replaceChildren(...found.pieces.map(pieceOf));
      if (!found.pieces.length) element.append(note(`${node} was given no function or expression.`));
      if (found.left_out) element.append(note(`Left out: ${counted(found.left_out, "more function")}.`));
    });
  };
  return { element, update };
}
