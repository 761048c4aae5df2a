// Keeps the drawer in view. Its home is below the drawing. While that is out of view, the drawer is lifted over the
// drawing to the lower edge of the view, but never over the chosen node.
//
// `position: sticky` cannot do this, because each output of JupyterLab is a scroll container of its own.

import { parentOf } from "../../shared/shadow.js";
import { setAttribute, setStyle } from "../parts/dom.js";

const GAP = 16; // pixels between the node and the drawer
const TALL_NODE = 120; // pixels

/** In pixels from the top of the window. */
interface Span {
  top: number;
  bottom: number;
}

export interface Scene {
  view: Span;
  /** The drawer's home begins at its bottom. */
  drawing: Span;
  node: Span;
  /** Of the drawer. */
  height: number;
}

/** Return where the drawer begins. It is above the node only if that is allowed, and there is room only there. */
export function topOf({ view, drawing, node, height }: Scene, mayBeAbove: boolean): number {
  const docked = view.bottom - height;
  const below = Math.min(drawing.bottom, Math.max(docked, node.bottom + GAP));
  const above = node.top - GAP - height;
  const fitsAbove = above >= Math.max(view.top, drawing.top) && node.top < view.bottom;
  return mayBeAbove && below > docked && fitsAbove ? above : below;
}

/** Return the part of the window that the ancestors of an element leave to be seen. */
function viewOf(element: Element): Span {
  const view = { top: 0, bottom: innerHeight };
  for (let each = parentOf(element); each && each !== document.body; each = parentOf(each)) {
    if (getComputedStyle(each).overflowY === "visible") continue;
    const { top, bottom } = each.getBoundingClientRect();
    view.top = Math.max(view.top, top);
    view.bottom = Math.min(view.bottom, bottom);
  }
  return view;
}

export class Place {
  private lift = 0;
  private isAbove = false;
  /** True keeps it at home until the next choice. */
  rests = false;
  private readonly listening = new AbortController();

  constructor(private readonly drawer: HTMLElement) {
    const options = { capture: true, passive: true, signal: this.listening.signal };
    for (const kind of ["scroll", "resize", "focusin"]) addEventListener(kind, () => this.update(), options);
  }

  /** Place the drawer for a new choice. The page scrolls only as far as `inView` needs. */
  open(inView: Element): void {
    this.isAbove = true;
    this.rests = false;
    this.update();
    inView.scrollIntoView({ block: "nearest" });
  }

  update(): void {
    const { drawer } = this;
    const stage = drawer.parentElement;
    if (drawer.hidden || !stage) return;
    const { top, height } = drawer.getBoundingClientRect();
    const tabRow = stage.querySelector(":scope > .sw-tabs > .sw-tabrow"); // it is never covered
    const drawing = {
      top: tabRow?.getBoundingClientRect().bottom ?? stage.getBoundingClientRect().top,
      bottom: top + this.lift,
    };
    const view = viewOf(drawer);
    const node = keptClear(stage, view.bottom - view.top - height - GAP) ?? { top: drawing.top, bottom: drawing.top };
    const wanted = this.rests ? drawing.bottom : topOf({ view, drawing, node, height }, this.isAbove);
    this.isAbove = wanted < node.top; // once it is below, scrolling does not make it jump back
    this.lift = Math.round(drawing.bottom - wanted);
    setStyle(drawer, "top", `${-this.lift}px`);
    setAttribute(drawer, "data-lifted", this.lift > 0);
  }

  close(): void {
    this.listening.abort();
  }
}

/** Return the span of what is chosen in the drawing or a table, and of the keyboard's focus. A long edge gets only `room`. */
function keptClear(stage: Element, room: number): Span | null {
  const kept = stage.querySelectorAll(
    ".sw-drawing [aria-pressed=true], tr[aria-current], :is(.sw-drawing, :scope > .sw-tabs > section) :focus-visible",
  );
  const boxes = [...kept].map((each) => each.getBoundingClientRect()).filter(({ width }) => width > 0); // not of a closed tab
  if (!boxes.length) return null;
  return {
    top: Math.min(...boxes.map(({ top }) => top)),
    bottom: Math.max(...boxes.map(({ top, bottom }) => Math.min(bottom, top + Math.max(room, TALL_NODE)))),
  };
}
