// The section Splits: the files or partitions of a source, their lag, and the one that holds its event time back.

import { Table } from "../../shared/table.js";
import { h, type Part, setAttribute, setLongText, setText, setVisible } from "../parts/dom.js";
import { bareTime, count, counted, duration, isDate } from "../parts/format.js";
import type { DrawerNews, Lag, Split, SplitState, Splits, Want } from "./subscription.js";

const STATES: Record<SplitState, [words: string, hint: string]> = {
  reading: ["being read", "its items are being sent, or the last was sent a moment ago"],
  ahead: ["waiting", "its items wait until the other splits have come as far in event time"],
  unopened: ["not begun", "its turn has not come"],
  new: ["new", "it has just appeared, and event time waits a moment for others of its period"],
  quiet: ["quiet", "it has had nothing for a while, and event time still cannot pass it"],
  idle: ["idle", "it has had nothing for so long that it holds nothing back"],
  ended: ["finished", "all its items were sent"],
};
const TAIL = 16; // characters at the end of a name that stay when it is shortened: files of a folder differ there

/** Count the splits that are not listed, such as "and 9,980 more: 9,000 not begun, 980 finished". */
export function restText({ counts, listed }: Splits): string {
  const rest = (Object.keys(STATES) as SplitState[])
    .map((state) => ({ state, n: (counts[state] ?? 0) - listed.filter((each) => each.state === state).length }))
    .filter(({ n }) => n > 0);
  const all = rest.reduce((sum, { n }) => sum + n, 0);
  const each = rest.map(({ state, n }) => `${count(n)} ${STATES[state][0]}`);
  return all ? `and ${count(all)} more: ${each.join(", ")}` : "";
}

/** Two lines, because the drawer is too narrow for a path next to four figures. */
function rowOf() {
  const start = h("span", { class: "sw-short" });
  const end = h("span");
  const name = h("span", { class: "sw-split-name" }, start, end);
  const mark = h("span", { class: "sw-split-mark" }, "holds event time back");
  const state = h("td");
  const items = h("td");
  const watermark = h("td");
  const backlog = h("td");
  const behind = h("span", { class: "sw-split-lag", title: "for how long its oldest item has waited outside" });
  const element = h(
    "tbody",
    {},
    h("tr", {}, h("th", { scope: "rowgroup", colspan: 4 }, h("div", {}, name, mark, behind))),
    h("tr", {}, state, items, watermark, backlog),
  );
  const update = (split: Split) => {
    const letters = [...split.name];
    setText(start, letters.slice(0, -TAIL).join(""));
    setText(end, letters.slice(-TAIL).join(""));
    setAttribute(name, "title", split.name);
    setVisible(mark, split.holds);
    setAttribute(element, "data-holds", split.holds);
    setText(state, STATES[split.state][0]);
    setAttribute(state, "title", STATES[split.state][1]);
    setLongText(items, count(split.items));
    setLongText(watermark, bareTime(split.watermark ?? NaN));
    setLongText(backlog, split.backlog === null ? "–" : count(split.backlog));
    setText(behind, `${duration(split.backlog_seconds ?? NaN)} behind`);
    setVisible(behind, Boolean(split.backlog_seconds));
  };
  return { element, update };
}

function lagTable(source: string): Table<Lag> {
  return new Table<Lag>({
    label: `Lag of all splits of ${source}`,
    visibleRows: 6,
    columns: [
      { title: "Split", value: ([name]) => name },
      { title: "Backlog", numeric: true, width: 90, value: ([, items]) => items },
      { title: "Behind", numeric: true, width: 90, value: (lag) => lag[2], text: (lag) => duration(lag[2] ?? NaN) },
    ],
  });
}

export function splitsPart(source: string, want: Want): Part {
  const head = (title: string, hint?: string) => h("th", { scope: "col", title: hint }, title);
  const time = head("Watermark", "it promises no item before this event time");
  const heads = [head("State"), head("Items", "sent so far"), time, head("Backlog", "items that wait outside")];
  const table = h(
    "table",
    { "aria-label": `Splits of ${source}`, hidden: true },
    h("thead", {}, h("tr", {}, ...heads)),
  );
  const note = h("p", { class: "sw-drawer-note" }, "Asking the run…");
  const rest = h("p", { class: "sw-drawer-note" });
  const rows: ReturnType<typeof rowOf>[] = [];
  const below = h("div", {});
  let every: Table<Lag> | undefined;
  const onNews = ({ splits, lags, problem }: DrawerNews) => {
    if (lags) {
      every ??= lagTable(source);
      if (!below.firstChild) below.append(every.element);
      setVisible(below, lags.length > 0);
      every.update(lags);
    }
    if (problem) setText(note, `The splits are not known: ${problem}.`);
    if (splits) {
      const { counts, listed } = splits;
      const all = Object.values(counts).reduce((sum, n) => sum + n, 0);
      setText(note, all ? `${source} has ${counted(all, "split")}.` : `${source} has no splits yet.`);
      while (rows.length < listed.length) rows.push(rowOf());
      for (const { element } of rows.splice(listed.length)) element.remove();
      for (const [i, { element, update }] of rows.entries()) {
        if (!element.parentNode) table.append(element);
        update(listed[i]);
      }
      setText(time, listed.some(({ watermark }) => isDate(watermark ?? NaN)) ? "Watermark, UTC" : "Watermark");
      setVisible(table, listed.length > 0);
      setText(rest, restText(splits));
    }
  };
  const update = () => want({ splits: source }, onNews);
  return { element: h("div", {}, h("div", { class: "sw-splits" }, note, table, rest), below), update };
}
