// A view is a console or a single widget in the page. It is drawn, and asks for frames, only while it can be seen.

import { watchVisibility } from "../../shared/visibility.js";
import type { Link } from "../run/link.js";
import type { Store } from "../run/store.js";
import { keepKeys, type Part } from "./dom.js";
import { Selection } from "./selection.js";

export interface Page {
  root: HTMLElement;
  /** In the order in which they are updated. */
  parts: Part[];
}

type MakePage = (link: Link, selection: Selection, redraw: () => void) => Page;

/** A selection that several views can follow. */
export class Choice {
  readonly listeners = new Set<() => void>();
  readonly selection: Selection;

  constructor({ topology }: Store) {
    this.selection = new Selection(topology, () => {
      for (const listener of this.listeners) listener();
    });
  }
}

/** Make a page and show it in `el`. The result removes it. */
export function showView(link: Link, el: HTMLElement, page: MakePage, { selection, listeners }: Choice): () => void {
  const { store } = link;
  const nodes = () => (selection.node ? [selection.node] : []);
  const view = { nodes: nodes() };
  let seen = false;
  let asked = false;
  let drawnAt = 0;
  const draw = () => {
    asked = false;
    if (seen) drawParts();
  };
  const drawParts = () => {
    drawnAt = performance.now();
    for (const part of parts) update(part);
  };
  const ask = () => {
    if (asked || !seen) return;
    asked = true;
    requestAnimationFrame(draw);
  };
  const chosen = () => {
    link.choose(view, nodes());
    if (seen) ask();
    // A diagram beyond the edge of the screen scrolls to the node that another widget has chosen.
    else requestAnimationFrame(() => root.offsetParent && drawParts());
  };
  listeners.add(chosen);
  const { root, parts } = page(link, selection, ask);
  keepKeys(root);
  root.addEventListener("keydown", ({ key, target }) => {
    // Escape closes the drawer from whatever has opened it.
    if (key === "Escape" && (target as Element).closest(".sw-drawing, .sw-node-link, tr")) selection.select(null);
  });
  el.append(root);

  const unwatch = watchVisibility(root, (isVisible) => {
    seen = isVisible;
    link.setVisible(view, seen);
    ask();
  });
  store.listeners.add(ask);
  // Without frames the uptime must still advance, and silence must be noticed.
  const clock = setInterval(() => performance.now() - drawnAt > 500 && ask(), 1000);

  return () => {
    seen = false;
    clearInterval(clock);
    unwatch();
    store.listeners.delete(ask);
    listeners.delete(chosen);
    for (const part of parts) part.close?.();
    link.setVisible(view, false);
    root.remove();
  };
}

const failed = new WeakSet<Part>();

/** If one part cannot be drawn, the others still are. The browser reports the error once. */
function update(part: Part): void {
  try {
    part.update();
  } catch (error) {
    if (!failed.has(part)) reportError(error);
    failed.add(part);
  }
}
