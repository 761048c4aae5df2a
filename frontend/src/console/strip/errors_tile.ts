// The figure Errors: how many items the run refuses now, and what it has refused or lost in all.

import { button, h, type Part, setAttribute, setText, setVisible } from "../parts/dom.js";
import { count, counted, inSpan } from "../parts/format.js";
import type { Selection } from "../parts/selection.js";
import { sparkline } from "../parts/sparkline.js";
import { largest } from "../run/figures.js";
import { isAlarming } from "../run/findings.js";
import { sum } from "../run/frames.js";
import { growth, lastOf, type Moment } from "../run/moments.js";
import { speedOf } from "../run/speed.js";
import { SILENT, type Store } from "../run/store.js";
import { tile } from "./tile.js";

const RECENT = 120; // seconds, as in the sparkline
const SPANS: Record<string, string> = { s: "a second", min: "a minute", h: "an hour" };

type Counter = (moment: Moment) => number;

/** Only dropped and partly late items are lost. The others went to a port that the graph has connected for them. */
export function errorsTile(store: Store, selection: Selection): Part {
  const { nodes } = store.topology;
  const opener = (tab: string, read: (moment: Moment, node: number) => number) => () => {
    const counters = nodes.map((_, node) => (moment: Moment) => read(moment, node));
    const rates = counters.map((counter) => recentRate(store, counter));
    const totals = counters.map((counter) => (store.last ? counter(store.last) : 0));
    selection.select({ kind: "node", name: nodes[largest(sum(rates) > 0 ? rates : totals)].name, tab });
  };
  const errorsAt = ({ errors }: Moment, node: number) => errors[node];
  const lateAt = (moment: Moment, node: number) => moment.late[node] + countOf(moment, "partly_late", nodes[node].name);
  const why = button("Why?", "why-refused", opener("Refused", errorsAt));
  const lag = button("Late?", "why-late", opener("Late", lateAt));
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
    const [figure, span] = inSpan(recentRate(store, allErrors));
    set(over ? count(errors) : figure, over ? "in all" : SPANS[span], notes.filter(Boolean).join(" · "));
    setText(losses, lost.join(" · "));
    setVisible(why, errors > 0);
    setVisible(lag, late + partly > 0);
    setAttribute(element, "data-trouble", lost.length > 0);
    setAttribute(element, "data-found", isAlarming(summary, null, "refused items", "late items"));
    spark.show((moment, before) => (before ? growth([before, moment], allErrors, false) : NaN));
  };
  return { element, update };
}

const allErrors: Counter = ({ errors }) => sum(errors);

function countOf(moment: Moment | null, counter: string, name?: string): number {
  const counts = moment?.summary.counts?.filter(({ field, node }) => field === counter && node === (name ?? node));
  return sum(counts?.map((each) => each.count));
}

/** A single burst has no rate of its own, so it counts only while it lasts. */
function recentRate(store: Store, counter: Counter): number {
  if (store.over || !store.last) return 0;
  const idle = store.idle();
  const present = idle > SILENT ? 0 : growth(store.recent, counter, false);
  const { rate } = speedOf(lastOf(store.seconds, RECENT), counter, present, store.last.uptime + idle);
  return Number.isNaN(rate) ? present : rate;
}

function droppedText({ last, summary }: Store, earlier: number): string {
  const dropped = sum(last?.dropped) + sum(last?.lost) + earlier; // on edges, and by nodes
  const mayBeMore = summary.losses?.some(({ cause }) => cause === "pipe" || cause === "input");
  if (dropped) return `${count(dropped)}${mayBeMore ? " or more" : ""} dropped`;
  return mayBeMore ? "input may be lost" : "";
}
