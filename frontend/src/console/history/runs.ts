// Earlier runs and records: the lines at the top that say how runs ended.

import "./runs.css";
import { button, h, type Part, setAttribute, setText, setVisible } from "../parts/dom.js";
import { counted, dated, zone } from "../parts/format.js";
import { linkWriter, naming } from "../parts/names.js";
import type { Selection } from "../parts/selection.js";
import type { Link } from "../run/link.js";
import type { EarlierRun, ShownEnd } from "../run/messages.js";
import type { Store } from "../run/store.js";

const DAY = 86_400;

function whenText({ at, has_ending }: ShownEnd): string {
  return `${has_ending ? "ended" : "was last heard of"} ${dated(at)} ${zone(at)}`;
}

/** By run: the time of the newest earlier end when the user closed the line about them. A later end opens it again. */
const closedAt = new WeakMap<Store, number | undefined>();

/** Which run is shown and when it ended, its traceback, and the way to a run that has ended badly in the last day. */
export function runsNotice({ store, travel }: Pick<Link, "store" | "travel">, selection: Selection): Part {
  const shown = h("p", { "data-note": "run" });
  const trace = h("pre", { tabindex: 0 });
  const traceback = h("details", {}, h("summary", {}, "Traceback"), trace);
  const before = h("span");
  let offered = -1;
  const go = button("Show", "show-end", () => travel.toEnd(offered));
  const write = linkWriter(store, selection);
  const dismiss = () => {
    closedAt.set(store, store.earlier.at(-1)?.at);
    // Without a place for the focus, the next key would reach the notebook.
    element.closest<HTMLElement>(".sw-console")?.focus({ preventScroll: true });
    update();
  };
  const close = button("×", "close-earlier", dismiss, "sw-dismiss");
  setAttribute(close, "aria-label", "Close");
  setAttribute(close, "title", "Close; History keeps it");
  const earlier = h("p", { class: "sw-before" }, before, go, close);
  const element = h("div", { class: "sw-runs", hidden: true }, shown, traceback, earlier);
  const update = () => {
    const { run, end, earlierRun } = store;
    const shownEnd = store.visit ? earlierRun : (earlierRun ?? store.recorded);
    // History has the others.
    const isNews = ({ at, is_bad }: ShownEnd) => is_bad && store.now() - at < DAY;
    offered = store.moment === null ? store.earlier.findLastIndex(isNews) : -1;
    const other = closedAt.get(store) === store.earlier.at(-1)?.at ? undefined : store.earlier[offered];
    setVisible(element, shownEnd !== null || other !== undefined);
    write(shown, shownEnd ? naming(runText(store, shownEnd), earlierRun?.added ?? []) : "");
    setVisible(shown, shownEnd !== null);
    setText(trace, end?.traceback ?? "");
    setVisible(traceback, Boolean(end?.traceback));
    write(before, other ? naming(beforeText(store.earlier, offered, run), failedNodes(other)) : "");
    setAttribute(earlier, "data-tone", other?.tone);
    setVisible(earlier, other !== undefined);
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
  const others = ends.slice(0, index).filter(({ is_bad }) => is_bad).length;
  const more = others ? ` ${counted(others, "run")} before it also ended badly; see History.` : "";
  return `${index === shown - 1 ? "The run before" : "An earlier run"} ${ends[index].outcome}.${more}`;
}
