// The figures of the strip: how fast, how slow, how old and how full is the run, and what has it refused?
// A line below them says what slows it, and how far it is.

import { button, h, type Part, setAttribute, setStyle, setText, setVisible } from "../parts/dom.js";
import {
  about,
  bareTime,
  count,
  counted,
  elapsed,
  eventTime,
  inSpan,
  isDate,
  percent,
  shortCount,
} from "../parts/format.js";
import { linkWriter, listed, naming, type Words } from "../parts/names.js";
import type { Selection } from "../parts/selection.js";
import { sparkline } from "../parts/sparkline.js";
import { workOf } from "../parts/tones.js";
import { causeOf, endOf, findingsAt, isAlarming } from "../run/findings.js";
import { sum } from "../run/frames.js";
import { nodesOfEdge } from "../run/port_names.js";
import type { Store } from "../run/store.js";
import { ageTile, latencyTile, memoryTile } from "./signal_tiles.js";
import { tile } from "./tile.js";

const LONG_TOTAL = 1e6;
/** Below so many items a second, the time of the last one says more than a line. */
const SLOW = 0.4;

export function tiles(store: Store, selection: Selection): Part {
  const all = [
    throughputTile(store),
    latencyTile(store, selection),
    ageTile(store, selection),
    frontierTile(store, selection),
    memoryTile(store),
    refusedTile(store, selection),
  ];
  const below = [bottleneckTile(store, selection), inputTile(store)];
  const rows = [row("sw-tiles", all), row("sw-tile-line", below)];
  const element = h("div", {}, ...rows.map((each) => each.element));
  const update = () => {
    setVisible(element, !store.summary.shards?.standby); // its zeros would be taken for those of the run
    for (const each of rows) each.update();
  };
  const close = () => {
    for (const each of rows) each.close();
  };
  return { element, update, close };
}

/** Long texts wrap. A row keeps the greatest height that it had at its width, so that the page below does not jump. */
function row(name: string, parts: Part[]): Required<Part> {
  const element = h("div", { class: name }, ...parts.map((each) => each.element));
  let size = { width: 0, height: 0 };
  let drawnWidth = 0;
  const observer = new ResizeObserver(([entry]) => {
    size = entry.contentRect;
  });
  observer.observe(element);
  const update = () => {
    setStyle(element, "min-height", size.width === drawnWidth ? `${size.height}px` : "");
    drawnWidth = size.width;
    for (const each of parts) each.update();
  };
  return { element, update, close: () => observer.disconnect() };
}

export function throughputTile(store: Store): Part {
  const spark = sparkline(store, "items a second");
  const lastItem = h("span");
  const { element, label, set } = tile("Throughput", [spark.element, lastItem]);
  const update = () => {
    const total = store.total(store.inflow);
    const mean = total && total / (store.last?.uptime ?? 0); // no time passes in some virtual runs
    const note = `${total < LONG_TOTAL ? counted(total, "item") : count(total)} in`;
    const { rate, quiet } = store.speed(store.inflow);
    const shown = store.over ? mean : rate;
    const [figure, span] = inSpan(shown);
    if (Number.isFinite(shown)) set(figure, `items/${span}`, note);
    else set("–", "", note);
    setText(label, store.over ? "Throughput, mean" : "Throughput");
    const isSlow = !store.over && !(rate >= SLOW) && quiet >= 0;
    setText(lastItem, isSlow ? `last item ${about(quiet)} ago` : "");
    setVisible(lastItem, isSlow);
    setVisible(spark.element, !isSlow);
    spark.showRate(store.inflow);
  };
  return { element, update };
}

export function bottleneckTile(store: Store, selection: Selection): Part {
  const { element, set } = tile("Bottleneck", [], linkWriter(store, selection));
  const update = () => {
    const { slowest, slow_edge, slow_why, state } = store.summary;
    const index = store.topology.nodes.findIndex(({ name }) => name === slowest);
    setAttribute(element, "data-found", isAlarming(store.summary, null, "slow node", "slow exchange"));
    if (slowest && index >= 0) {
      const why = slow_why?.replaceAll(" -> ", " → ") ?? "";
      set(
        { node: slowest },
        workOf(store.node(index)),
        naming(why, nodesOfEdge(slow_edge ?? "")),
        findingsAt(store.summary, slowest).join(" "),
      );
    } else if (slow_edge) {
      set(listed(nodesOfEdge(slow_edge), " → "), "", slow_why ?? "", slow_why ?? "");
    } else if (slow_why) {
      set("the event loop", "", slow_why, slow_why);
    } else if (store.over) set("none", "", "the run has ended");
    else set("none", "", state === "paused" ? "the run is paused" : "all nodes keep up");
  };
  return { element, update };
}

export function frontierTile(store: Store, selection: Selection): Part {
  const why = button("Why?", "why-standstill", () => {
    const { standstill } = store.summary;
    if (standstill) selection.select({ kind: "node", name: standstill.source });
  });
  const { element, label, unit, set } = tile("Frontier", [why], linkWriter(store, selection));
  label.after(unit); // the day has no room beside the time
  const update = () => {
    const { frontier = NaN, newest = NaN } = store.last ?? {};
    const { standstill } = store.summary;
    const [day, time] = isDate(frontier) ? bareTime(frontier).split(" ") : ["", bareTime(frontier)];
    setText(label, isDate(newest) ? "Frontier, UTC" : "Frontier");
    setVisible(why, Boolean(standstill));
    setAttribute(why, "title", standstill?.sentence);
    setAttribute(element, "data-found", standstill && isAlarming(store.summary, standstill.source));
    if (standstill) {
      const cause = endOf(store.summary, standstill.source)?.reachable === false ? "server away" : causeOf(standstill);
      return set(time, day, [{ node: standstill.source }, `: ${cause}`], standstill.sentence);
    }
    if (Number.isNaN(frontier))
      return set("–", "", Number.isFinite(newest) ? "not yet at the sinks" : "items have no event time");
    set(time, day, lagText(store, newest - frontier), `complete up to ${eventTime(frontier)}`);
  };
  return { element, update };
}

function lagText({ over, summary: { holder } }: Store, lag: number): Words {
  const held = !over && holder ? ["\nheld by ", { node: holder }] : [];
  if (lag > 0) return [`${elapsed(lag)} behind its input`, ...held];
  return over ? "complete" : "level with its input";
}

/** Describe the rest of an input that has no total. The tile Throughput says how much was read. */
function restOf(store: Store, backlogs: number[]): [figure: string, unit: string, note: string] | null {
  const seconds = Math.max(0, ...Object.values(store.summary.behind ?? {}));
  const items = sum(backlogs);
  if (seconds) return [about(seconds), "behind", backlogs.length ? `${shortCount(items)} wait` : ""];
  if (backlogs.length) return [count(items), items === 1 ? "item waits outside" : "items wait outside", ""];
  return null;
}

export function inputTile(store: Store): Part {
  const fill = h("span", { class: "sw-barfill" });
  const bar = h("span", { class: "sw-bar" }, fill);
  const { element, set } = tile("Input", [bar]);
  const sources = store.topology.nodes.flatMap((node, index) => (node.role === "source" ? [index] : []));
  const update = () => {
    const [done = 0, total = NaN, estimated = 0, seconds = NaN] = store.last?.progress ?? [];
    setVisible(bar, Number.isFinite(total));
    if (!Number.isFinite(total)) {
      const backlogs = sources.map((index) => store.last?.backlog[index] ?? NaN).filter(Number.isFinite);
      const rest = restOf(store, backlogs);
      setVisible(element, rest !== null);
      if (rest) set(...rest);
      return;
    }
    setVisible(element, true);
    const share = total ? done / total : 1;
    setStyle(fill, "width", `${(share * 100).toFixed(1)}%`);
    const left = Number.isFinite(seconds) ? `${about(seconds)} left` : "";
    set(
      // Rounded down, so that 100 % means all.
      share > 0 && share < 0.0995
        ? `${(share * 100).toFixed(1)}\u202f%`
        : percent(Math.floor(share * 100 + 1e-9) / 100),
      left,
      `${estimated ? "about " : ""}${count(total)} in all`,
    );
  };
  return { element, update };
}

/** Only dropped and partly late items are trouble. The others went to a port that the graph has connected for them. */
export function refusedTile(store: Store, selection: Selection): Part {
  const openMost = (countOf: (node: number) => number) => () => {
    const counts = store.topology.nodes.map((_, node) => countOf(node));
    selection.select({ kind: "node", name: store.topology.nodes[counts.indexOf(Math.max(...counts))].name });
  };
  const errorsOf = (node: number) => store.last?.errors[node] ?? 0;
  const lateOf = (node: number) => store.tooLate(node);
  const why = button("Why?", "why-refused", openMost(errorsOf));
  const lag = button("Late?", "why-late", openMost(lateOf));
  const { element, set } = tile("Refused items", [why, lag]);
  const update = () => {
    const partly = sum(store.topology.nodes.map((_, node) => store.partlyLate(node)));
    const errors = sum(store.last?.errors);
    const late = sum(store.last?.late) + partly;
    const earlier = store.summary.dropped_earlier ?? 0;
    const dropped = sum(store.last?.dropped) + sum(store.last?.lost) + earlier; // on edges, and by nodes
    setVisible(why, errors > 0);
    setVisible(lag, late > 0);
    const mayBeMore = (store.summary.losses ?? []).some(({ cause }) => cause === "pipe" || cause === "input");
    const refused = `${counted(errors, "error")} · ${count(late)} late`;
    setAttribute(element, "data-trouble", dropped > 0 || mayBeMore || partly > 0);
    const note = earlier ? `${count(earlier)} before the resume · ${refused}` : refused;
    const failed = sum(store.topology.nodes.map((_, node) => store.countOf(node, "failed_attempts")));
    const unit = errors === 1 ? "error" : "errors";
    if (dropped) set(count(dropped), mayBeMore ? "or more dropped" : "dropped", note);
    else if (mayBeMore) set("?", "input may be lost", refused);
    else if (partly) set(count(partly), "partly late", `${counted(errors, "error")} · 0 dropped`);
    else if (failed) set(count(errors), unit, `${counted(failed, "attempt")} failed · ${count(late)} late`);
    else set(count(errors), unit, `${count(late)} late · 0 dropped`);
  };
  return { element, update };
}
