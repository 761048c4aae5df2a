// The tab Items: the latest items of one port, newest first.

import { button, h, type Part, setAttribute, setText, setVisible } from "../dom.js";
import { count, counted, eventTime } from "../format.js";
import type { Store } from "../store.js";
import type { Subject } from "./subject.js";
import type { DrawerNews, Want } from "./subscription.js";

const ROWS = 100;
const TYPING = 200; // milliseconds after the last key until the kernel is asked

export interface Tally {
  passed: number;
  skipped: number;
  found: number;
}

export function tallyText({ passed, skipped, found }: Tally, searching: boolean): string {
  const all = counted(passed, "item");
  if (!searching) return skipped ? `A sample: ${count(found)} of ${all}.` : `${all}, none left out.`;
  if (!skipped) return `${count(found)} found in ${all}.`;
  return `A sample: ${count(found)} found in ${count(passed - skipped)} of ${all}; the rest were not searched.`;
}

function rowOf(text: string, time: number | null, wanted: string): HTMLElement {
  const at = wanted ? text.toLowerCase().indexOf(wanted) : -1;
  const end = at + wanted.length;
  const parts = at < 0 ? [text] : [text.slice(0, at), h("mark", {}, text.slice(at, end)), text.slice(end)];
  const when = time !== null && h("span", { class: "sw-drawer-when", title: "event time" }, eventTime(time));
  return h("li", {}, when, h("span", { class: "sw-drawer-code" }, ...parts));
}

export interface Search {
  port: string;
  text: string;
}

/** `takeSearch` returns, once, what another tab wants to have shown here. */
export function itemsTab(
  store: Store,
  subject: Subject,
  want: Want,
  redraw: () => void,
  takeSearch: () => Search | undefined,
): Part {
  if (!subject.ports.length) {
    return { element: h("p", {}, "Nothing is connected to this port, so it has no items to show."), update() {} };
  }
  let rows: NonNullable<DrawerNews["items"]> = [];
  let tally: Tally = { passed: 0, skipped: 0, found: 0 };
  let text = "";
  let problem = "";
  let held = false;
  let turn: number | undefined;
  let typing: ReturnType<typeof setTimeout> | undefined;

  const restart = () => {
    text = filter.value.toLowerCase();
    tally = { passed: 0, skipped: 0, found: 0 };
    list.replaceChildren(
      ...rows.filter(([item]) => item.toLowerCase().includes(text)).map((row) => rowOf(...row, text)),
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
    restart();
  };
  const oninput = () => {
    clearTimeout(typing);
    typing = setTimeout(restart, TYPING);
  };
  const options = subject.ports.map((value) => h("option", { value }, value.split(".").at(-1)));
  const port = h(
    "select",
    { class: "sw-input", "aria-label": "Port", hidden: options.length < 2, onchange },
    ...options,
  );
  const filter = h("input", {
    class: "sw-input",
    type: "search",
    maxlength: 200,
    placeholder: "Filter by text",
    "aria-label": "Filter items by text",
    oninput,
  });
  const pause = button("Pause list", "hold-items", () => hold(!held));
  const note = h("p", { class: "sw-drawer-note" });
  const list = h("ol", { class: "sw-drawer-list", tabindex: 0, "aria-label": "Latest items, newest first" });

  const onNews = (news: DrawerNews) => {
    if (news.problem || news.items) problem = news.problem ?? "";
    if (news.items) {
      // A paused run begins each turn with the items of its steps, which may be here already.
      if (news.turn !== turn && store.live.state === "paused" && news.items.length) {
        rows = [];
        tally = { passed: 0, skipped: 0, found: 0 };
        list.replaceChildren();
      }
      turn = news.turn;
      const fresh = news.items.toReversed();
      rows = [...fresh, ...rows].slice(0, ROWS);
      tally.passed += news.passed ?? 0;
      tally.skipped += news.skipped ?? 0;
      tally.found += fresh.length;
      list.prepend(...fresh.map((row) => rowOf(...row, text)));
      while (list.children.length > ROWS) list.lastChild?.remove();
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
    if (tally.passed)
      return tallyText(tally, text !== "") + (store.moment === null ? "" : " The list shows the present.");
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
    setVisible(pause, !store.ended);
    setAttribute(list, "data-whole", held || text !== "" || store.live.state !== "running");
    setText(note, said());
  };
  const element = h(
    "div",
    { class: "sw-drawer-items" },
    h("div", { class: "sw-row" }, port, filter, pause),
    note,
    list,
  );
  return { element, update, close: () => clearTimeout(typing) };
}
