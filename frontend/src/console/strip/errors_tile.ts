// The figure Errors: how many items the run refuses now, and what it has refused or lost in all.

import { button, h, type Part, setAttribute, setText, setVisible } from "../parts/dom.js";
import { count, counted, inSpan } from "../parts/format.js";
import type { Selection } from "../parts/selection.js";
import { sparkline } from "../parts/sparkline.js";
import { errorSpeed, largest } from "../run/figures.js";
import { isAlarming } from "../run/findings.js";
import { sum } from "../run/frames.js";
import { growth, lastOf, type Moment } from "../run/moments.js";
import { SILENT, type Store } from "../run/store.js";
import { tile } from "./tile.js";

const RECENT = 30; // seconds in which partly late items count as present
const SPANS: Record<string, string> = { s: "a second", min: "a minute", h: "an hour" };

/** Only dropped and partly late items are lost. The others went to a port that the graph has connected for them. */
export function errorsTile(store: Store, selection: Selection): Part {
  const { nodes } = store.topology;
  const all = [...nodes.keys()];
  const open = (tab: string, rateOf: (node: number) => number, totalOf: (node: number) => number) => {
    const rates = all.map(rateOf);
    selection.select({ kind: "node", name: nodes[largest(sum(rates) > 0 ? rates : all.map(totalOf))].name, tab });
  };
  const errorsOf = (node: number) => store.last?.errors[node] ?? 0;
  const lateRate = (node: number) =>
    rateNow(store, "late", [node]) +
    growth(lastOf(store.seconds, RECENT), (moment) => countOf(moment, "partly_late", nodes[node].name), false);
  const why = button("Why?", "why-refused", () =>
    open("Refused", (node) => rateNow(store, "errors", [node]), errorsOf),
  );
  const lag = button("Late?", "why-late", () => open("Late", lateRate, (node) => store.tooLate(node)));
  const losses = h("strong", { class: "sw-losses" });
  const spark = sparkline(store, "errors a second");
  const { element, label, unit, set } = tile("Errors", [spark.element]);
  label.after(why, lag);
  unit.after(losses);
  const update = () => {
    const { last, summary, over } = store;
    const errors = sum(last?.errors);
    const late = sum(last?.late);
    const partly = countOf(last, "partly_late");
    const failed = countOf(last, "failed_attempts");
    const earlier = summary.dropped_earlier ?? 0;
    const lost = [droppedText(store, earlier), partly && `${count(partly)} partly late`].filter(Boolean);
    const notes = [
      !over && `${count(errors)} in all`,
      late && `${count(late)} late`,
      failed && `${counted(failed, "attempt")} failed`,
      earlier && `${count(earlier)} dropped before the resume`,
    ];
    const [figure, span] = inSpan(rateNow(store, "errors", all.filter(errorsOf)));
    set(over ? count(errors) : figure, over ? "in all" : SPANS[span], notes.filter(Boolean).join(" · "));
    setText(losses, lost.join(" · "));
    setVisible(why, errors > 0);
    setVisible(lag, late + partly > 0);
    setAttribute(element, "data-trouble", lost.length > 0);
    setAttribute(element, "data-found", isAlarming(summary, null, "refused items", "late items"));
    spark.show((moment, before) => (before ? growth([before, moment], (each) => sum(each.errors), false) : NaN));
  };
  return { element, update };
}

function countOf(moment: Moment | null, counter: string, name?: string): number {
  const counts = moment?.summary.counts?.filter(({ field, node }) => field === counter && node === (name ?? node));
  return sum(counts?.map((each) => each.count));
}

/** A single burst has no rate of its own, so it counts only while it lasts. */
function rateNow(store: Store, counter: "errors" | "late", nodes: number[]): number {
  const { rate } = errorSpeed(store, counter, nodes);
  if (!Number.isNaN(rate)) return rate;
  if (store.idle() > SILENT) return 0;
  return growth(store.recent, (moment) => sum(nodes.map((node) => moment[counter][node])), false);
}

function droppedText({ last, summary }: Store, earlier: number): string {
  const dropped = sum(last?.dropped) + sum(last?.lost) + earlier; // on edges, and by nodes
  const mayBeMore = summary.losses?.some(({ cause }) => cause === "pipe" || cause === "input");
  if (dropped) return `${count(dropped)}${mayBeMore ? " or more" : ""} dropped`;
  return mayBeMore ? "input may be lost" : "";
}
