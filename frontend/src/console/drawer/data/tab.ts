// The section Fields: a row for each field of a port's recent items. A click on a value, or on Copy as Expect, shows a detail
// in the place of the table.

import "./data.css";
import { copyable } from "../../parts/copyable.js";
import { button, h, type Part, setAttribute, setText, setVisible } from "../../parts/dom.js";
import { clock, counted } from "../../parts/format.js";
import type { Link } from "../../run/link.js";
import { asking, askOnce, LOOK_PAUSES, type Reply } from "../asking.js";
import type { Cell } from "../items/columns.js";
import { NOT_CONNECTED, portChooser } from "../items/tab.js";
import { ItemTable } from "../items/table.js";
import type { Subject } from "../subject.js";
import { type FieldRow, fieldTable, type OnChoice } from "./table.js";

/** As in jupyter/panels/data.py. */
interface Picture {
  summary: string;
  fields: number;
  rows: FieldRow[];
  can_hold: boolean;
  held_at: number | null;
  verdict: string;
}

interface Examples {
  items: { text: string; cells: Cell[] }[];
  passed: number;
}

const MANY_FIELDS = 12;

function examplesText({ found, reason }: Reply<Examples>): string {
  if (!found) return `no answer: ${reason}`;
  if (!found.passed) return "no such item is among those that are kept now.";
  const some = found.passed > found.items.length ? `; these are ${found.items.length} of them` : "";
  return `${counted(found.passed, "such item")} seen${some}.`;
}

export function fieldsPart(link: Link, subject: Subject, reader: string): Part {
  if (!subject.ports.length) return { element: h("p", {}, NOT_CONNECTED), update() {} };
  let picture: Picture | undefined;
  /** A change makes the tab ask at once. */
  let holds = 0;

  const showDetail = (title = "", content?: HTMLElement) => {
    setText(detailTitle, title);
    detail.replaceChildren(detailHead, content ?? "");
    setVisible(detail, title !== "");
    setVisible(scroller, title === "");
    (title ? back : scroller).focus({ preventScroll: true });
  };
  const listItems: OnChoice = (field, { text, where }) =>
    askOnce<Examples>(link, "examples", { port: port.value, reader, field, ...where }, (reply) => {
      const items = new ItemTable(`Items whose ${field} is ${text}`);
      items.show((reply.found?.items ?? []).toReversed().map((item) => [item.text, null, item.cells]));
      showDetail(`${field} is ${text}: ${examplesText(reply)}`, items.element);
    });
  const copyAsExpect = () =>
    askOnce<string>(link, "expect", { port: port.value }, ({ found, reason }) => {
      if (!found) return showDetail(`No code: ${reason}`);
      const code = copyable("the node");
      code.show(found);
      const origin = picture?.held_at ? "the held picture" : "these items";
      showDetail(`Rules from ${origin}. Check them, and put the node on this edge.`, code.element);
      code.element.querySelector("button")?.click();
    });
  const toggleCompare = () => {
    if (compare.ariaDisabled) return;
    askOnce(link, "hold", { port: port.value, wanted: !picture?.held_at }, () => {
      holds += 1;
      update();
    });
  };
  const onReply = ({ found, reason }: Reply<Picture>) => {
    picture = found;
    const heldAt = found?.held_at;
    const canCompare = Boolean(heldAt || found?.can_hold);
    const isPaused = link.store.live.state === "paused";
    setText(note, found ? found.summary + (isPaused ? " The run is paused." : "") : `No answer: ${reason}`);
    setText(verdict, heldAt ? `Since ${clock(heldAt)}: ${found.verdict}.` : "");
    setText(compare, heldAt ? "Stop comparing" : "Compare");
    // A disabled button would lose the focus.
    setAttribute(compare, "aria-disabled", !canCompare && "true");
    setAttribute(compare, "title", canCompare ? "Hold this picture, and mark what differs later" : found?.verdict);
    setVisible(search, search.value !== "" || (found?.fields ?? 0) > MANY_FIELDS);
    table.show(found?.rows ?? []);
  };

  const update = (): void => ask({ port: port.value, reader, search: search.value, holds });
  const port = portChooser(subject, () => {
    if (!detail.hidden) showDetail();
    update();
  });
  const about = { placeholder: "Find a field", "aria-label": "Find a field" };
  const search = h("input", { class: "sw-input", type: "search", ...about, hidden: true, oninput: update });
  const compare = button("Compare", "compare", toggleCompare);
  const verdict = h("strong", { role: "status" });
  const note = h("p", { class: "sw-drawer-note" }, "Looking…");
  const table = fieldTable(listItems);
  const scroller = h("div", { class: "sw-data-table", tabindex: -1 }, table.element);
  const back = button("Back", "close-detail", () => showDetail());
  const detailTitle = h("p");
  const detailHead = h("div", { class: "sw-row" }, back, detailTitle);
  const detail = h("div", { class: "sw-data-detail", hidden: true });
  const copy = button("Copy as Expect", "copy-expect", copyAsExpect);
  const tools = h("div", { class: "sw-row" }, port, search, compare, copy, verdict, note);
  const element = h("div", { class: "sw-data" }, tools, scroller, detail);
  const ask = asking(link, "describe", element, onReply, LOOK_PAUSES);
  return { element, update };
}
