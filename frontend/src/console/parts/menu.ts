// A button that opens a menu. The menu is a popover, which lies above the page, so no output area can clip it.

import "./menu.css";
import { focusedElement } from "../../shared/shadow.js";
import { h, setAttribute, setText } from "./dom.js";

const GAP = 4; // pixels between the menu and its button, or the edge of the window

export interface MenuItem {
  name: string;
  label: string;
  /** A few words on what it does. */
  about: string;
  choose(): void;
  /** Why it cannot be chosen now; "" if it can. */
  obstacle?(): string;
}

export function menu(label: string, items: MenuItem[]) {
  const id = `sw-menu-${Math.random().toString(36).slice(2)}`;
  const entries = items.map((item) => entryOf(item, () => close()));
  const rows = entries.map(({ row }) => row);
  const list = h("div", { id, class: "sw-menu", role: "menu", popover: "auto", "aria-label": label }, ...rows);
  const opener = h(
    "button",
    { type: "button", class: "sw-button", "data-do": "more", "aria-haspopup": "menu", popovertarget: id },
    label,
  );
  const isOpen = () => list.matches(":popover-open");

  const place = () => {
    const from = opener.getBoundingClientRect();
    const own = list.getBoundingClientRect();
    const fitsBelow = from.bottom + own.height + 2 * GAP <= innerHeight;
    list.style.top = `${Math.max(GAP, fitsBelow ? from.bottom + GAP : from.top - GAP - own.height)}px`;
    list.style.left = `${Math.max(GAP, Math.min(from.right, innerWidth - GAP) - own.width)}px`;
  };
  const open = (index: number) => {
    list.showPopover();
    place();
    rows.at(index)?.focus({ preventScroll: true });
  };
  // Without a place for the focus, the next key would reach the notebook.
  const close = () => {
    if (list.contains(focusedElement())) opener.focus({ preventScroll: true });
    if (isOpen()) list.hidePopover();
  };

  opener.addEventListener("click", (event) => {
    event.preventDefault(); // the browser would show the menu before it is in its place
    if (isOpen()) close();
    else open(0);
  });
  opener.addEventListener("keydown", (event) => {
    const index = { ArrowDown: 0, ArrowUp: -1 }[event.key];
    if (index === undefined) return;
    event.preventDefault();
    open(index);
  });
  list.addEventListener("keydown", (event) => {
    if (event.key === "Escape" || event.key === "Tab") return close(); // Tab then goes on from the button
    const to = indexAfter(event, items, rows.indexOf(focusedElement() as HTMLButtonElement));
    if (to === undefined) return;
    event.preventDefault();
    rows.at(to)?.focus({ preventScroll: true });
  });
  // An open menu follows its button.
  const noteOpen = (opens: boolean) => {
    setAttribute(opener, "aria-expanded", String(opens));
    for (const kind of ["scroll", "resize"]) {
      if (opens) addEventListener(kind, place, true);
      else removeEventListener(kind, place, true);
    }
  };
  list.addEventListener("beforetoggle", ({ newState }) => noteOpen(newState === "open"));
  noteOpen(false);

  const update = () => {
    for (const entry of entries) entry.update();
  };
  return { opener, list, update, close, leave: () => noteOpen(false) };
}

function entryOf(item: MenuItem, close: () => void) {
  const why = h("em");
  const about = h("span", { class: "sw-menu-about" }, item.about, " ", why);
  const onclick = () => {
    if (item.obstacle?.()) return;
    close();
    item.choose();
  };
  const attributes = { type: "button", role: "menuitem", tabindex: -1, "data-do": item.name, onclick };
  const row = h("button", attributes, h("span", {}, item.label), " ", about);
  row.addEventListener("pointermove", () => row.focus({ preventScroll: true })); // so that only one row stands out
  const update = () => {
    const obstacle = item.obstacle?.() ?? "";
    setAttribute(row, "aria-disabled", obstacle ? "true" : null);
    setText(why, obstacle);
  };
  return { row, update };
}

/** Return the row to which a key leads from the row `at`. A letter leads to the next one that begins with it. */
function indexAfter({ key, ctrlKey, metaKey }: KeyboardEvent, items: MenuItem[], at: number): number | undefined {
  const next = items.map((_, i) => (at + 1 + i) % items.length);
  if (key.length > 1 || ctrlKey || metaKey) return { ArrowDown: next[0], ArrowUp: at - 1, Home: 0, End: -1 }[key];
  return next.find((i) => items[i].label[0].toLowerCase() === key.toLowerCase());
}
