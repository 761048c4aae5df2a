// The names of nodes as links. A link chooses its node, which the drawing then shows and the drawer describes.
//
//   const write = linkWriter(store, selection);
//   write(element, ["held by ", { node: holder }]);
//   write(element, naming(incident.sentence, [incident.node]));

import "./names.css";
import { focusedElement } from "../../shared/shadow.js";
import type { Topology } from "../run/messages.js";
import { nodeOf, portOf } from "../run/port_names.js";
import { h, setText } from "./dom.js";
import type { Selection } from "./selection.js";

type Piece = string | { node: string };
/** A text in which the names of nodes are marked. */
export type Words = Piece | readonly Piece[];
/** Make these words the content of an element, which nothing else may fill. */
export type Writer = (element: Element, words: Words) => void;

const ENDS_IN_NAME = /[\p{L}\p{N}_/-]$/u;
const BEGINS_IN_NAME = /^[\p{L}\p{N}_/-]/u;

/** Mark the nodes that a sentence is declared to be about, each where its name first stands as a whole word. */
export function naming(sentence: string, nodes: readonly (string | null | undefined)[]): Piece[] {
  const pieces: Piece[] = [sentence];
  const names = [...new Set(nodes)].flatMap((node) => node || []);
  // The longest comes first, because "paid orders" holds "orders".
  for (const node of names.sort((a, b) => b.length - a.length)) {
    for (const [i, piece] of pieces.entries()) {
      if (typeof piece !== "string") continue;
      const at = placeOf(node, piece);
      if (at < 0) continue;
      pieces.splice(i, 1, piece.slice(0, at), { node }, piece.slice(at + node.length));
      break;
    }
  }
  return pieces;
}

function placeOf(name: string, text: string): number {
  for (let at = text.indexOf(name); at >= 0; at = text.indexOf(name, at + 1)) {
    if (!ENDS_IN_NAME.test(text.slice(0, at)) && !BEGINS_IN_NAME.test(text.slice(at + name.length))) return at;
  }
  return -1;
}

/** Mark the node in the name of a port, such as "parse.out". */
export function portWords(port: string): Piece[] {
  return [{ node: nodeOf(port) }, `.${portOf(port)}`];
}

/** Mark the nodes of a list. */
export function listed(nodes: readonly string[], between = ", "): Piece[] {
  return joined(
    nodes.map((node) => ({ node })),
    between,
  );
}

export function joined(all: readonly Words[], between: string): Piece[] {
  return all.flatMap((words, i) => [i ? between : "", ...piecesOf(words)]);
}

export function plain(words: Words): string {
  return piecesOf(words)
    .map((piece) => (typeof piece === "string" ? piece : piece.node))
    .join("");
}

function piecesOf(words: Words): readonly Piece[] {
  return typeof words === "string" || "node" in words ? [words] : words;
}

/** A name that the graph lacks, as one of an earlier run may, stays text. With `tabindex` -1, Tab skips the links. */
export function linkWriter({ topology }: { topology: Topology }, selection: Selection, tabindex = 0): Writer {
  const known = new Set(topology.nodes.map(({ name }) => name));
  const written = new WeakMap<Element, string>();
  const follow = (event: Event) => {
    event.stopPropagation(); // a row of a table would choose something else
    selection.select({ kind: "node", name: (event.currentTarget as Element).textContent });
  };
  const onkeydown = (event: KeyboardEvent) => event.key === "Enter" && follow(event);
  const makeLink = () => h("span", { class: "sw-node-link", role: "link", tabindex, onclick: follow, onkeydown });
  return (element, words) => {
    const texts = [""]; // plain text and names take turns
    for (const piece of piecesOf(words)) {
      if (typeof piece !== "string" && known.has(piece.node)) texts.push(piece.node, "");
      else texts[texts.length - 1] += plain(piece);
    }
    const whole = texts.join("\0");
    if (written.get(element) === whole) return;
    written.set(element, whole);
    fill(element, texts, makeLink);
  };
}

/** Links are used again, so that they keep the focus and a begun click while the figures around them change. */
function fill(element: Element, texts: string[], makeLink: () => Element): void {
  const { childNodes } = element;
  while (childNodes.length < texts.length) element.append(childNodes.length % 2 ? makeLink() : new Text());
  for (const [i, child] of [...childNodes].entries()) {
    if (i >= texts.length) remove(child);
    else if (child instanceof Element) setText(child, texts[i]);
    else if (child.nodeValue !== texts[i]) child.nodeValue = texts[i];
  }
}

function remove(child: ChildNode): void {
  // Without a place for the focus, the next key would reach the notebook.
  if (child === focusedElement())
    child.parentElement?.closest<HTMLElement>(".sw-console")?.focus({ preventScroll: true });
  child.remove();
}
