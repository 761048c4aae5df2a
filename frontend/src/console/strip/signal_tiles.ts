// The figures of the strip that say how slow, how old and how full the run is.

import { button, h, type Part, setAttribute, setText, setVisible } from "../parts/dom.js";
import { about, apart, bareTime, bytes, duration, elapsed, eventTime, isDate } from "../parts/format.js";
import { joined, linkWriter, type Words } from "../parts/names.js";
import type { Selection } from "../parts/selection.js";
import { sparkline } from "../parts/sparkline.js";
import { ageAt, agesOf, HOST_CLOCKS, holderOf, largest, oldestAge, signal, stateBytes } from "../run/figures.js";
import { alarms, causeOf, endOf, isAlarming } from "../run/findings.js";
import type { Store } from "../run/store.js";
import { tile } from "./tile.js";

const LATENCY =
  "From reading an item until the slowest sink has written it. 99 % of the last minute's items took at most this long.";

/** Older items are those of a replay. Their age says less than how far the frontier is behind them. */
const YEAR = 365 * 86_400;

export function latencyTile(store: Store, selection: Selection): Part {
  const spark = sparkline(store, "latency");
  const why = button("Why?", "why-latency", () => {
    const { name } = store.topology.nodes[largest(store.last?.signals.sinkP99)];
    selection.select({ kind: "node", name, tab: "Latency" });
  });
  const { element, label, unit, set } = tile("Latency, p99", [spark.element]);
  label.after(why);
  if (store.topology.host === "cluster")
    unit.after(h("span", { class: "sw-unit", title: HOST_CLOCKS }, "by the hosts' clocks"));
  const update = () => {
    const { median = NaN, p99 = NaN } = store.last?.signals ?? {};
    setVisible(why, p99 > 0);
    set(...apart(elapsed(p99)), p99 >= 0 ? `median ${elapsed(median)}` : "not measured", LATENCY);
    spark.show(({ signals }) => signals.p99);
  };
  return { element, update };
}

export function frontierTile(store: Store, selection: Selection): Part {
  const why = button("Why?", "why-standstill", () => {
    const { standstill } = store.summary;
    if (standstill) selection.select({ kind: "node", name: standstill.source });
  });
  const spark = sparkline(store, "data age");
  const { element, label, unit, set } = tile("Frontier", [spark.element], linkWriter(store, selection));
  label.after(why, unit); // the day has no room beside the time
  const update = () => {
    const { last, summary } = store;
    const { frontier = NaN, newest = NaN } = last ?? {};
    const { standstill } = summary;
    const [day, time] = isDate(frontier) ? bareTime(frontier).split(" ") : ["", bareTime(frontier)];
    const isOld = isAlarming(summary, null, "old data", "falling behind");
    setText(label, isDate(newest) ? "Frontier, UTC" : "Frontier");
    setVisible(why, Boolean(standstill));
    setAttribute(why, "title", standstill?.sentence);
    setAttribute(element, "data-found", isOld || (standstill && isAlarming(summary, standstill.source)));
    const [age, ageInFull] = ageOf(store);
    setVisible(spark.element, age !== "");
    if (age) spark.show(oldestAge);
    const lag = lagText(store, frontier, newest);
    const notes = [age || (standstill ? "" : lag), heldBy(store)].filter(Boolean);
    const complete = Number.isNaN(frontier) ? "" : `Complete up to ${eventTime(frontier)}; ${lag}.`;
    set(time, day, joined(notes, age ? " · " : "\n"), `${standstill?.sentence ?? complete} ${ageInFull}`.trim());
  };
  return { element, update };
}

/** The data age of the sink that has the oldest: in short, and as a sentence. */
function ageOf(store: Store): [short: string, sentence: string] {
  const sink = store.last ? largest(agesOf(store.last)) : -1;
  if (sink < 0) return ["", ""];
  const age = ageAt(store, sink);
  return [
    age > YEAR ? "" : `${elapsed(age)} old${signal(store, "ageGrowth", sink) > 0 ? ", growing" : ""}`,
    `Data age: the newest complete results at ${store.topology.nodes[sink].name} are ${duration(age)} old.`,
  ];
}

function lagText({ over }: Store, frontier: number, newest: number): string {
  if (Number.isNaN(frontier)) return Number.isFinite(newest) ? "not yet at the sinks" : "items have no event time";
  if (newest > frontier) return `${elapsed(newest - frontier)} behind its input`;
  return over ? "complete" : "level with its input";
}

function heldBy(store: Store): Words {
  const { summary } = store;
  const { standstill } = summary;
  const holder = holderOf(store);
  if (!standstill) return holder ? ["held by ", { node: holder }] : "";
  const cause = endOf(summary, standstill.source)?.reachable === false ? "server away" : causeOf(standstill);
  return [{ node: standstill.source }, `: ${cause}`];
}

export function memoryTile(store: Store): Part {
  const spark = sparkline(store, "memory");
  const { element, set } = tile("Memory", [spark.element]);
  const update = () => {
    const { memory = NaN, used = NaN, limit = NaN, secondsLeft = NaN } = store.last?.signals ?? {};
    const isFound = alarms(store.summary).some((each) => each.cause === "growing state" || each.limit === "memory");
    setAttribute(element, "data-found", isFound);
    const state = store.last ? stateBytes(store.last) : NaN;
    const ofState = state > 0 ? `state ${bytes(state)}` : "whole process";
    spark.show(({ signals }) => signals.used || signals.memory);
    if (Number.isNaN(memory)) return set("–", "", state > 0 ? ofState : "not measured");
    const [figure, unit] = apart(bytes(used || memory));
    const whose = store.summary.shards ? "The fullest process" : "The whole process";
    set(
      figure,
      limit > 0 ? `${unit} of ${bytes(limit)}` : unit,
      secondsLeft >= 0 ? `full in about ${about(secondsLeft)}` : ofState,
      `${whose}, as its nearest limit counts it. Resident: ${bytes(memory)}.`,
    );
  };
  return { element, update };
}
