// The tabs below the graph. A tab is made when it is first opened, and only the open one is updated.

import "./tabs.css";
import { h, type Part, setAttribute, setText, setVisible } from "./dom.js";

export interface Tab {
  name: string;
  make(): Part;
  /** False hides the tab. */
  applies?(): boolean;
  /** Shown next to the name, so that a closed tab hides no trouble. */
  troubles?(): number;
}

export function tabs(given: Tab[], beside: Element, redraw: () => void): Part & { show(name: string): void } {
  const prefix = `sw-${Math.random().toString(36).slice(2)}`;
  const parts = new Map<number, Part>();
  let open = 0;
  const choose = (index: number) => {
    open = index;
    redraw();
  };
  const all = given.map((tab, i) => {
    const id = `${prefix}-${i}`;
    const badge = h("span", { class: "sw-badge" });
    const handle = h(
      "button",
      { type: "button", role: "tab", "data-tab": tab.name, "aria-controls": id, onclick: () => choose(i) },
      tab.name,
      badge,
    );
    return { tab, badge, handle, sheet: h("section", { id, role: "tabpanel", "aria-label": tab.name, hidden: true }) };
  });
  const onkeydown = (event: KeyboardEvent) => {
    const shown = all.filter(({ handle }) => !handle.hidden);
    const at = shown.indexOf(all[open]);
    const to = { ArrowLeft: at - 1, ArrowRight: (at + 1) % shown.length, Home: 0, End: -1 }[event.key];
    if (to === undefined) return;
    event.preventDefault();
    shown.at(to)?.handle.focus();
    shown.at(to)?.handle.click();
  };
  const list = h(
    "div",
    { role: "tablist", "aria-label": "Details of the run", onkeydown },
    ...all.map(({ handle }) => handle),
  );
  const element = h(
    "div",
    { class: "sw-tabs" },
    h("div", { class: "sw-tabrow" }, list, beside),
    ...all.map(({ sheet }) => sheet),
  );
  const update = () => {
    if (given[open].applies?.() === false) open = 0;
    for (const [i, { tab, badge, handle, sheet }] of all.entries()) {
      const troubles = tab.troubles?.() ?? 0;
      setText(badge, troubles ? String(troubles) : "");
      setAttribute(handle, "title", troubles > 0 && `${troubles} to look at`);
      setAttribute(handle, "aria-selected", String(i === open));
      setAttribute(handle, "tabindex", i === open ? 0 : -1);
      setVisible(handle, tab.applies?.() ?? true);
      setVisible(sheet, i === open);
    }
    const part = parts.get(open) ?? given[open].make();
    if (!parts.has(open)) all[open].sheet.append(part.element);
    parts.set(open, part);
    part.update();
  };
  const close = () => {
    for (const part of parts.values()) part.close?.();
  };
  // Open a tab from elsewhere, and bring the user there.
  const show = (name: string) => {
    choose(given.findIndex((tab) => tab.name === name));
    update();
    all[open].handle.focus({ preventScroll: true });
    all[open].handle.scrollIntoView({ block: "center" });
  };
  return { element, update, close, show };
}
