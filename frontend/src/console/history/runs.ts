// Earlier runs and records: the lines at the top that say how runs ended, and the tab Runs.

import "./runs.css";
import { Table } from "../../shared/table.js";
import { linkCell } from "../parts/cells.js";
import { button, h, type Part, setAttribute, setText, setVisible } from "../parts/dom.js";
import { counted, dated, duration, zone } from "../parts/format.js";
import { linkWriter, naming } from "../parts/names.js";
import type { Selection } from "../parts/selection.js";
import type { EarlierRun, ShownEnd } from "../run/messages.js";
import type { Store } from "../run/store.js";

export function isBad(end: ShownEnd): boolean {
  return end.is_bad;
}

function whenText({ at, has_ending }: ShownEnd): string {
  return `${has_ending ? "ended" : "was last heard of"} ${dated(at)} ${zone(at)}`;
}

/** By run: the time of the newest earlier end when the user closed the line about them. A later end opens it again. */
const closedAt = new WeakMap<Store, number | undefined>();

/** Which run is shown and when it ended, its traceback, and the way to the last earlier run that ended badly. */
export function runsNotice(store: Store, selection: Selection): Part {
  const shown = h("p", { "data-note": "run" });
  const trace = h("pre", { tabindex: 0 });
  const traceback = h("details", {}, h("summary", {}, "Traceback"), trace);
  const before = h("span");
  let offered = -1;
  const go = button("Show", "show-end", () => store.goToEnd(offered));
  const back = button("Back to the latest run", "latest-run", () => store.goTo(null));
  const write = linkWriter(store, selection);
  const dismiss = () => {
    closedAt.set(store, store.earlier.at(-1)?.at);
    // Without a place for the focus, the next key would reach the notebook.
    element.closest<HTMLElement>(".sw-console")?.focus({ preventScroll: true });
    update();
  };
  const close = button("×", "close-earlier", dismiss, "sw-dismiss");
  setAttribute(close, "aria-label", "Close");
  setAttribute(close, "title", "Close; the tab Runs keeps it");
  const earlier = h("p", { class: "sw-before" }, before, go, back, close);
  const element = h("div", { class: "sw-runs", hidden: true }, shown, traceback, earlier);
  const update = () => {
    const { run, end, earlierRun } = store;
    const shownEnd = earlierRun ?? store.recorded;
    const hasNews = closedAt.get(store) !== store.earlier.at(-1)?.at && store.earlier.length > 0;
    setVisible(element, shownEnd !== null || hasNews);
    write(shown, shownEnd ? naming(runText(store, shownEnd), earlierRun?.added ?? []) : "");
    setVisible(shown, shownEnd !== null);
    setText(trace, end?.traceback ?? "");
    setVisible(traceback, Boolean(end?.traceback));
    const bad = store.earlier.findLastIndex((each, i) => i < run && isBad(each));
    offered = bad >= 0 ? bad : run - 1;
    const other = store.earlier[offered];
    write(before, other ? naming(beforeText(store.earlier, offered, run), failedNodes(other)) : "");
    setAttribute(earlier, "data-tone", other?.tone);
    setVisible(before, Boolean(other));
    setVisible(go, Boolean(other));
    setVisible(back, earlierRun !== null);
    setVisible(close, earlierRun === null);
    setVisible(earlier, hasNews || earlierRun !== null);
  };
  return { element, update };
}

function failedNodes({ events = [] }: Partial<EarlierRun>): (string | null)[] {
  return events.filter(({ level }) => level === "error").map(({ node }) => node);
}

function runText(store: Store, end: ShownEnd): string {
  const { added = [], removed = [] } = store.earlierRun ?? {};
  const name = store.earlierRun ? "An earlier run, which" : "A record. This run";
  const started = end.started_at === null ? "" : ` started ${dated(end.started_at)} and`;
  const whole = end.number === null ? "" : `; sw.open_record(store, run=${end.number}) shows that graph`;
  const differences = [];
  if (removed.length) differences.push(`with ${removed.join(", ")}`);
  if (added.length) differences.push(`without ${added.join(", ")}`);
  const other = differences.length ? ` Its graph was one ${differences.join(" and ")}${whole}.` : "";
  return `${name}${started} ${whenText(end)}.${other}`;
}

function beforeText(ends: ShownEnd[], index: number, shown: number): string {
  const others = ends.slice(0, index).filter(isBad).length;
  const more = others ? ` ${counted(others, "run")} before it also ended badly; see the tab Runs.` : "";
  return `${index === shown - 1 ? "The run before" : "An earlier run"} ${ends[index].outcome}.${more}`;
}

export function runsPanel(store: Store, selection: Selection): Part {
  const note = h("p", { class: "sw-sentence" });
  const all = () => (store.recorded ? [...store.earlier, store.recorded] : store.earlier);
  const table = new Table<ShownEnd>({
    label: "Runs",
    note,
    trouble: isBad,
    selected: (end) => end === (store.earlierRun ?? store.recorded),
    onSelect: (end) => store.goToEnd(all().indexOf(end)),
    columns: [
      { title: "Run", width: 56, numeric: true, value: ({ number }) => number },
      {
        title: "End",
        hint: "or when it was last heard of",
        width: 150,
        value: ({ at }) => at,
        text: ({ at }) => dated(at),
      },
      { title: "Ran", width: 96, numeric: true, value: ({ uptime }) => uptime, text: ({ uptime }) => duration(uptime) },
      { title: "How", width: 130, value: ({ word }) => word },
      {
        title: "The run …",
        value: ({ outcome }) => outcome,
        cell: linkCell(store, selection, (end) => naming(end.outcome, failedNodes(end))),
      },
    ],
  });
  const update = () => {
    const more = store.leftOut ? ` ${counted(store.leftOut, "more run")} did not fit.` : "";
    setText(note, `Click a run to see its end.${more}`);
    table.update(all().toReversed());
  };
  return { element: h("div", {}, table.element), update };
}
