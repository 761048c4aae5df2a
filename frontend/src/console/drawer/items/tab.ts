// The tab Items: the latest items of one port, newest first.

import { button, h, type Part, setAttribute, setText, setVisible } from "../../parts/dom.js";
import { count, counted } from "../../parts/format.js";
import type { Link } from "../../run/link.js";
import { breakpointForm } from "../breakpoint.js";
import type { Subject } from "../subject.js";
import type { DrawerNews, Want } from "../subscription.js";
import { cellsOf, type Item } from "./columns.js";
import { ItemTable, ROWS } from "./table.js";

const TYPING = 200; // milliseconds after the last key until the kernel is asked

export interface Tally {
  passed: number;
  skipped: number;
  found: number;
}

export function tallyText({ passed, skipped, found }: Tally, searching: boolean): string {
  const all = counted(passed, "item");
  if (!searching) return skipped ? `A sample: ${count(found)} of ${all}.` : `${all}.`;
  if (!skipped) return `${count(found)} found in ${all}.`;
  return `A sample: ${count(found)} found in ${count(passed - skipped)} of ${all}; the rest were not searched.`;
}

function contains(item: Item, wanted: string): boolean {
  return [item[0], ...cellsOf(item).map(([, text]) => text)].some((text) => text.toLowerCase().includes(wanted));
}

export const NOT_CONNECTED = "Nothing is connected to this port, so it has no items to show.";

export function portChooser({ ports }: Subject, onchange: () => void): HTMLSelectElement {
  const options = ports.map((value) => h("option", { value }, value.split(".").at(-1)));
  return h("select", { class: "sw-input", "aria-label": "Port", hidden: options.length < 2, onchange }, ...options);
}

export interface Search {
  port: string;
  text: string;
}

/** `takeSearch` returns, once, what another tab wants to have shown here. */
export function itemsPart(
  link: Link,
  subject: Subject,
  want: Want,
  redraw: () => void,
  takeSearch: () => Search | undefined,
): Part {
  if (!subject.ports.length) {
    return { element: h("p", {}, NOT_CONNECTED), update() {} };
  }
  const { store } = link;
  let rows: Item[] = [];
  let tally: Tally = { passed: 0, skipped: 0, found: 0 };
  let text = "";
  let problem = "";
  let held = false;
  let turn: number | undefined;
  let typing: ReturnType<typeof setTimeout> | undefined;

  const restart = () => {
    text = filter.value.toLowerCase();
    tally = { passed: 0, skipped: 0, found: 0 };
    table.show(
      rows.filter((item) => contains(item, text)),
      text,
    );
    redraw();
  };
  const hold = (now: boolean) => {
    held = now;
    redraw();
  };
  const onchange = () => {
    rows = [];
    held = false;
    table.reset();
    restart();
  };
  const oninput = () => {
    clearTimeout(typing);
    typing = setTimeout(restart, TYPING);
  };
  const port = portChooser(subject, onchange);
  const filter = h("input", {
    class: "sw-input",
    type: "search",
    maxlength: 200,
    placeholder: "Filter by text",
    "aria-label": "Filter items by text",
    oninput,
  });
  const pause = button("Pause list", "hold-items", () => hold(!held));
  const breakpoint = breakpointForm(
    link,
    () => (subject.kind === "edge" ? subject.name : port.value),
    () => rows,
  );
  let wantsBreakpoint = false;
  const unfold = button("Breakpoint", "breakpoint-form", () => {
    wantsBreakpoint = !wantsBreakpoint;
    redraw();
  });
  const note = h("p", { class: "sw-drawer-note" });
  const table = new ItemTable("Latest items, newest first", () => store.live.state === "running" && hold(true));

  const onNews = (news: DrawerNews) => {
    if (held) return; // these were on their way
    if (news.problem || news.items) problem = news.problem ?? "";
    if (news.items) {
      // A paused run begins each turn with the items of its steps, which may be here already.
      if (news.turn !== turn && store.live.state === "paused" && news.items.length) {
        rows = [];
        tally = { passed: 0, skipped: 0, found: 0 };
        table.show([]);
      }
      turn = news.turn;
      const fresh = news.items.toReversed();
      rows = [...fresh, ...rows].slice(0, ROWS);
      tally.passed += news.passed ?? 0;
      tally.skipped += news.skipped ?? 0;
      tally.found += fresh.length;
      table.prepend(fresh);
    }
    setText(note, said());
  };
  const said = () => {
    if (store.ended)
      return rows.length
        ? "The run has ended. These items were seen last."
        : "The run has ended, and items are seen only while they pass.";
    if (held) return "The list is paused; the run is not affected.";
    if (problem) return `Items cannot be read: ${problem}`;
    if (tally.passed) return tallyText(tally, text !== "");
    return store.live.state === "paused"
      ? "The run is paused. Step lets in the next item."
      : "Waiting for the next item…";
  };
  const update = () => {
    const search = takeSearch();
    if (search) {
      port.value = search.port;
      filter.value = search.text;
      onchange();
      filter.focus(); // the button that had the focus is hidden now
    }
    if (!held) want({ port: port.value, text }, onNews);
    setText(pause, held ? "Go live" : "Pause list");
    for (const each of [pause, unfold]) setVisible(each, !store.ended);
    setAttribute(unfold, "aria-expanded", String(wantsBreakpoint));
    setVisible(breakpoint.element, wantsBreakpoint && !store.ended);
    if (wantsBreakpoint) breakpoint.update();
    setText(note, said());
  };
  const element = h(
    "div",
    { class: "sw-drawer-items" },
    h("div", { class: "sw-row" }, port, filter, pause, unfold, note),
    breakpoint.element,
    table.element,
  );
  return { element, update, close: () => clearTimeout(typing) };
}
