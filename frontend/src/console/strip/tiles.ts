// The five figures of the strip. The first says how fast the run is, what slows it, and how far it has come.

import { h, type Part, setAttribute, setStyle, setText, setVisible } from "../parts/dom.js";
import { about, count, counted, inSpan, percent, shortCount } from "../parts/format.js";
import { linkWriter, listed, naming, plain, type Words } from "../parts/names.js";
import type { Selection } from "../parts/selection.js";
import { sparkline } from "../parts/sparkline.js";
import { workOf } from "../parts/tones.js";
import { findingsAt, isAlarming } from "../run/findings.js";
import { sum } from "../run/frames.js";
import type { Summary } from "../run/messages.js";
import { nodesOfEdge } from "../run/port_names.js";
import type { Store } from "../run/store.js";
import { errorsTile } from "./errors_tile.js";
import { frontierTile, latencyTile, memoryTile } from "./signal_tiles.js";
import { holdWhileDragging } from "./steady.js";
import { tile } from "./tile.js";

export { frontierTile };

const LONG_TOTAL = 1e6;
/** Below so many items a second, the time of the last one says more than a line. */
const SLOW = 0.4;

/** Long texts wrap. The row keeps the greatest height that it had at its width, so that the page below does not jump. */
export function tiles(store: Store, selection: Selection): Part {
  const parts = [
    paceTile(store, selection),
    latencyTile(store, selection),
    frontierTile(store, selection),
    memoryTile(store),
    errorsTile(store, selection),
  ];
  const element = h("div", { class: "sw-tiles" }, ...parts.map((each) => each.element));
  let size = { width: 0, height: 0 };
  let drawnWidth = 0;
  const observer = new ResizeObserver(([entry]) => {
    size = entry.contentRect;
  });
  observer.observe(element);
  const update = () => {
    holdWhileDragging(store, element);
    setVisible(element, !store.summary.shards?.standby); // its zeros would be taken for those of the run
    setStyle(element, "min-height", size.width === drawnWidth ? `${size.height}px` : "");
    drawnWidth = size.width;
    for (const each of parts) each.update();
  };
  return { element, update, close: () => observer.disconnect() };
}

/** The throughput, with the bottleneck and the rest of the input while there are any. */
function paceTile(store: Store, selection: Selection): Part {
  const { element, label, unit, update: showRate } = throughputTile(store);
  const write = linkWriter(store, selection);
  const slowest = h("span", { "data-tile": "Bottleneck" });
  const input = h("span", { class: "sw-unit", "data-tile": "Input" });
  const bar = h("span", { class: "sw-progress" });
  label.after(slowest);
  unit.after(input, bar);
  const sources = store.topology.nodes.flatMap((node, index) => (node.role === "source" ? [index] : []));
  const update = () => {
    showRate();
    const { summary, last } = store;
    const bottleneck = bottleneckOf(summary);
    write(slowest, bottleneck ? ["bottleneck: ", bottleneck].flat() : "");
    setAttribute(slowest, "title", summary.slow_why?.replaceAll(" -> ", " → "));
    setVisible(slowest, bottleneck !== null);
    setAttribute(element, "data-found", isTooSlow(summary));
    const [done = 0, total = NaN, estimated = 0, seconds = NaN] = last?.progress ?? [];
    const share = total === 0 ? 1 : done / total;
    const progress = [
      `${shareText(share)} of ${estimated ? "about " : ""}${shortCount(total)}`,
      ...(Number.isFinite(seconds) ? [`${about(seconds)} left`] : []),
    ];
    const rest = Number.isFinite(total) ? progress.join(" · ") : backlogText(store, sources);
    setText(input, rest);
    setVisible(input, rest !== "");
    setStyle(bar, "width", Number.isFinite(total) && !store.over ? `${(share * 100).toFixed(1)}%` : "0");
  };
  return { element, update };
}

/** Rounded down, so that 100 % means all. */
function shareText(share: number): string {
  if (share > 0 && share < 0.0995) return `${(share * 100).toFixed(1)}\u202f%`;
  return percent(Math.floor(share * 100 + 1e-9) / 100);
}

function backlogText({ last, summary }: Store, sources: number[]): string {
  const backlogs = sources.map((index) => last?.backlog[index] ?? NaN).filter(Number.isFinite);
  const seconds = Math.max(0, ...Object.values(summary.behind ?? {}));
  const items = sum(backlogs);
  const waiting = backlogs.length && `${shortCount(items)} ${items === 1 ? "waits" : "wait"} outside`;
  return [waiting, seconds && `${about(seconds)} behind`].filter(Boolean).join(" · ");
}

export function throughputTile(store: Store) {
  const spark = sparkline(store, "items a second");
  const lastItem = h("span");
  const { element, label, unit, set } = tile("Throughput", [spark.element, lastItem]);
  const update = () => {
    const total = store.total(store.inflow);
    const mean = total && total / (store.last?.uptime ?? 0); // no time passes in some virtual runs
    const read = `${total < LONG_TOTAL ? counted(total, "item") : count(total)} in`;
    const { rate, quiet } = store.speed(store.inflow);
    const shown = store.over ? mean : rate;
    const [figure, span] = inSpan(shown);
    if (Number.isFinite(shown)) set(figure, `items/${span}`, read);
    else set("–", "", read);
    setText(label, store.over ? "Throughput, mean" : "Throughput");
    const isSlow = !store.over && !(rate >= SLOW) && quiet >= 0;
    setText(lastItem, isSlow ? `last item ${about(quiet)} ago` : "");
    setVisible(lastItem, isSlow);
    setVisible(spark.element, !isSlow);
    spark.showRate(store.inflow);
  };
  return { element, label, unit, update };
}

function bottleneckOf({ slowest, slow_edge, slow_why }: Summary): Words | null {
  if (slowest) return { node: slowest };
  if (slow_edge) return listed(nodesOfEdge(slow_edge), " → ");
  return slow_why ? "the event loop" : null;
}

function isTooSlow(summary: Summary): boolean {
  return isAlarming(summary, null, "slow node", "slow exchange");
}

/** The single widget, which has room for the reason, and must say something also without a bottleneck. */
export function bottleneckTile(store: Store, selection: Selection): Part {
  const { element, label, set } = tile("Bottleneck", [], linkWriter(store, selection));
  const update = () => {
    const { summary } = store;
    const { slowest, slow_edge, slow_why, state } = summary;
    const bottleneck = bottleneckOf(summary);
    setText(label, bottleneck ? "Bottleneck" : "Backpressure");
    setAttribute(element, "data-found", isTooSlow(summary));
    if (!bottleneck) {
      if (store.over) return set("–", "", "the run has ended");
      return state === "paused" ? set("–", "", "the run is paused") : set("OK", "", "all nodes keep up");
    }
    const index = store.topology.nodes.findIndex(({ name }) => name === slowest);
    const why = naming(slow_why?.replaceAll(" -> ", " → ") ?? "", nodesOfEdge(slow_edge ?? ""));
    // The reason tells of slots. Their use in the last seconds could seem to contradict it.
    const work = index >= 0 && store.node(index).slots === null ? workOf(store.node(index)) : "";
    set(bottleneck, work, why, slowest ? findingsAt(summary, slowest).join(" ") : plain(why));
  };
  return { element, update };
}
