// The figures of the strip that say how slow, how old and how full the run is.

import { button, h, type Part, setAttribute, setVisible } from "../parts/dom.js";
import { about, apart, bytes, duration, elapsed, isDate } from "../parts/format.js";
import { linkWriter } from "../parts/names.js";
import type { Selection } from "../parts/selection.js";
import { sparkline } from "../parts/sparkline.js";
import { ageAt, agesOf, HOST_CLOCKS, largest, oldestAge, signal, stateBytes } from "../run/figures.js";
import { alarms, isAlarming } from "../run/findings.js";
import type { Store } from "../run/store.js";
import { tile } from "./tile.js";

const LATENCY =
  "From reading an item until the slowest sink has written it. 99 % of the last minute's items took at most this long.";

export function latencyTile(store: Store, selection: Selection): Part {
  const spark = sparkline(store, "latency");
  const why = button("Why?", "why-latency", () => {
    const { name } = store.topology.nodes[largest(store.last?.signals.sinkP99)];
    selection.select({ kind: "node", name, tab: "Latency" });
  });
  const { element, label, set } = tile("Latency, p99", [spark.element]);
  label.after(why);
  if (store.topology.host === "cluster")
    spark.element.parentElement?.before(h("div", { class: "sw-unit", title: HOST_CLOCKS }, "by the hosts' clocks"));
  const update = () => {
    const { median = NaN, p99 = NaN } = store.last?.signals ?? {};
    setVisible(why, p99 > 0);
    set(...apart(elapsed(p99)), p99 >= 0 ? `median ${elapsed(median)}` : "none measured", LATENCY);
    spark.show(({ signals }) => signals.p99);
  };
  return { element, update };
}

export function ageTile(store: Store, selection: Selection): Part {
  const spark = sparkline(store, "data age");
  const { element, set } = tile("Data age", [spark.element], linkWriter(store, selection));
  const update = () => {
    setAttribute(element, "data-found", isAlarming(store.summary, null, "old data", "falling behind"));
    spark.show(oldestAge);
    const sink = store.last ? largest(agesOf(store.last)) : -1;
    if (sink < 0) return set("–", "", whyNoAge(store));
    const { name } = store.topology.nodes[sink];
    const age = ageAt(store, sink);
    const [figure, unit] = apart(elapsed(age));
    const grows = signal(store, "ageGrowth", sink) > 0;
    set(
      figure,
      grows ? `${unit}, growing` : unit,
      ["at ", { node: name }],
      `The newest complete results at ${name} are ${duration(age)} old.`,
    );
  };
  return { element, update };
}

function whyNoAge({ last, over }: Store): string {
  if (!last || Number.isNaN(last.newest)) return "no event time";
  if (!isDate(last.newest)) return "times are not dates";
  return over ? "the run has ended" : "not known yet";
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
