// The rows of advice, below the figures of the strip and in the drawer. The kernel decides which there are.
// This file decides only when they may change: nothing must move away from a mouse that is about to click.

import "./advice.css";
import { h, type Part, setText, setVisible } from "../../parts/dom.js";
import { linkWriter } from "../../parts/names.js";
import type { Selection } from "../../parts/selection.js";
import type { Link } from "../../run/link.js";
import type { AdviceRow } from "../../run/messages.js";
import { type RowView, rowView } from "./rows.js";

// For so many milliseconds after its last move, a mouse below the rows counts as about to click.
const AIMING = 1200;
const AIMING_AT_BUTTON = 10_000;

/** `applies` chooses the rows. Only the list with all of them announces offers to screen readers. */
export function adviceList(link: Link, selection: Selection, applies?: (row: AdviceRow) => boolean): Required<Part> {
  const { store } = link;
  const write = linkWriter(store, selection);
  const views = new Map<number, RowView>();
  const rows = h("div", { class: "sw-advice-rows" });
  const box = h("div", { class: "sw-advice", hidden: true }, rows);
  const announcement = h("span", { class: "sw-aside", "aria-live": "polite" });
  const element = h("div", {}, box, !applies && announcement);
  let aimsUntil = -Infinity;
  let pressed: Element | null = null;
  let isFinger = false;

  const onPointer = (event: PointerEvent) => {
    const { type, clientY, pointerType } = event;
    const [target] = event.composedPath(); // for the document, `target` is only the host of a shadow root
    isFinger = pointerType === "touch";
    const button = (target as Element).closest?.("button");
    if (type === "pointerdown") pressed = button;
    const isInConsole = element.closest(".sw-console")?.contains(target as Node);
    const isBelow = isInConsole && clientY >= element.getBoundingClientRect().bottom;
    const isAtNewButton = button && button !== pressed;
    const aimsFor = isAtNewButton ? AIMING_AT_BUTTON : AIMING;
    aimsUntil = isBelow ? performance.now() + aimsFor : -Infinity;
  };
  const listening = new AbortController();
  for (const type of ["pointermove", "pointerdown"] as const)
    document.addEventListener(type, onPointer, { passive: true, capture: true, signal: listening.signal });

  const remove = (view: RowView) => {
    // Without a place for the focus, the next key would reach the notebook.
    if (view.element.matches(":focus-within"))
      element.closest<HTMLElement>(".sw-console")?.focus({ preventScroll: true });
    view.element.remove();
    views.delete(view.row.row);
  };
  const add = (row: AdviceRow) => {
    const view = rowView(link, row, write, update);
    views.set(row.row, view);
    rows.append(view.element);
    view.show(row, false);
    if (row.stage === "offer") setText(announcement, `Advice for ${row.node}: ${row.label}. Price: ${row.price}.`);
  };

  function update() {
    const isPast = store.moment !== null;
    setVisible(element, !isPast);
    const isAiming = performance.now() < aimsUntil;
    if (isPast) return;
    if (isAiming && ![...views.values()].some((view) => view.isAnswered)) return;
    const wanted = new Map(store.advice.filter(applies ?? Boolean).map((row) => [row.row, row]));
    const all = [...views.values()];
    const touched = all.map((view) => isTouched(view.element, isFinger)).lastIndexOf(true);
    for (const [index, view] of all.entries()) {
      const next = wanted.get(view.row.row);
      const isHeld = index <= touched && !view.isAnswered && !store.ended;
      view.isAnswered = false;
      if (next) {
        const mustNotChange = index < touched || next.stage === "offer";
        view.show(isHeld && mustNotChange ? view.row : next, false);
      } else {
        const showsRefusal = view.wasRefused && index <= touched;
        if (isHeld || view.isAsking || showsRefusal) view.show(view.row, true);
        else remove(view);
      }
    }
    for (const row of wanted.values()) if (!views.has(row.row)) add(row);
    setVisible(box, views.size > 0);
  }
  return { element, update, close: () => listening.abort() };
}

/** Whether the mouse is on a row, or the keyboard is on one of its buttons. */
function isTouched(row: HTMLElement, isFinger: boolean): boolean {
  const isUnderMouse = row.matches("div:hover") && !isFinger; // a finger leaves :hover behind
  return isUnderMouse || row.querySelector(":focus-visible") !== null;
}
