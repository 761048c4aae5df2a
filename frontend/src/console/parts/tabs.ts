// The tabs of the console and of the drawer. A tab is made when it is first opened, and only the open one is updated.

import "./tabs.css";
import { h, type Part, setAttribute, setText, setVisible } from "./dom.js";

export interface Tab {
  name: string;
  /** Its `tools` lie at the end of the row of tabs while it is open. */
  make(): Part & { tools?: HTMLElement };
  /** False hides the tab. */
  applies?(): boolean;
  /** Shown next to the name, so that a closed tab hides no trouble. */
  troubles?(): number;
}

/** `state.tab` is the name of the open tab. Others may change it. */
export function tabs(
  given: Tab[],
  beside: Element,
  redraw: () => void,
  state = { tab: given[0].name },
): Part & { show(name: string): void } {
  const prefix = `sw-${Math.random().toString(36).slice(2)}`;
  const parts = new Map<number, ReturnType<Tab["make"]>>();
  let open = 0;
  const choose = (name: string) => {
    state.tab = name;
    redraw();
  };
  const all = given.map((tab, i) => {
    const id = `${prefix}-${i}`;
    const badge = h("span", { class: "sw-badge" });
    const handle = h(
      "button",
      { type: "button", role: "tab", "data-tab": tab.name, "aria-controls": id, onclick: () => choose(tab.name) },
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
  const row = h("div", { class: "sw-tabrow" }, list, beside);
  const element = h("div", { class: "sw-tabs" }, row, ...all.map(({ sheet }) => sheet));
  const update = () => {
    open = Math.max(
      0,
      given.findIndex(({ name, applies }) => name === state.tab && applies?.() !== false),
    );
    state.tab = given[open].name;
    for (const [i, { tab, badge, handle, sheet }] of all.entries()) {
      const troubles = tab.troubles?.() ?? 0;
      setText(badge, troubles ? String(troubles) : "");
      setAttribute(handle, "title", troubles > 0 && `${troubles} to look at`);
      setAttribute(handle, "aria-selected", String(i === open));
      setAttribute(handle, "tabindex", i === open ? 0 : -1);
      setVisible(handle, tab.applies?.() ?? true);
      setVisible(sheet, i === open);
      parts.get(i)?.tools?.toggleAttribute("hidden", i !== open);
    }
    const part = parts.get(open) ?? given[open].make();
    if (!parts.has(open)) {
      all[open].sheet.append(part.element);
      if (part.tools) row.append(part.tools);
      parts.set(open, part);
    }
    part.update();
  };
  const close = () => {
    for (const part of parts.values()) part.close?.();
  };
  // Open a tab from elsewhere, and bring the user there.
  const show = (name: string) => {
    choose(name);
    update();
    all[open].handle.focus({ preventScroll: true });
    element.scrollIntoView({ block: "nearest" });
  };
  return { element, update, close, show };
}
