// The incidents that began at a node or have reached it: the open ones, and those that have ended.

import { h, type Part, setAttribute, setText } from "../parts/dom.js";
import { about } from "../parts/format.js";
import { naming, type Writer } from "../parts/names.js";
import { sentenceOf } from "../run/findings.js";
import type { ConsoleIncident } from "../run/messages.js";
import type { Store } from "../run/store.js";
import { listOf } from "./data/table.js";

export function openAt(store: Store, node: string): ConsoleIncident[] {
  return (store.summary.incidents ?? []).filter((each) => concerns(each, node));
}

/** Newest first. In the past, only those that had ended by then. */
export function endedAt(store: Store, node: string): ConsoleIncident[] {
  const then = store.moment === null ? Infinity : (store.last?.wall ?? 0);
  const isOpenAgain = ({ id }: ConsoleIncident) => store.summary.incidents?.some((each) => each.id === id);
  return store.endedIncidents.filter((each) => concerns(each, node) && (each.ended ?? 0) <= then && !isOpenAgain(each));
}

function concerns({ node: root, effects }: ConsoleIncident, node: string): boolean {
  return root === node || effects.some((each) => each.node === node);
}

export function incidentsPart(store: Store, node: string, write: Writer, now: () => ConsoleIncident[]): Part {
  const list = listOf(h("ul", { class: "sw-drawer-incidents" }), () => {
    const [said, when] = [h("span"), h("span", { class: "sw-drawer-note" })];
    const element = h("li", { class: "sw-drawer-found" }, said, " ", when);
    const show = (incident: ConsoleIncident) => {
      const { began, ended, tone, effects, node: root } = incident;
      const here = effects.filter((each) => each.node === node).map(sentenceOf);
      const sentences = root === node ? [sentenceOf(incident), ...here] : [...here, "Cause:", sentenceOf(incident)];
      write(said, naming(sentences.join(" "), [root !== node ? root : null]));
      const start = store.timeText(began);
      setText(when, ended === null ? `Since ${start}` : `From ${start}, for ${about(ended - began)}`);
      setAttribute(element, "data-tone", root === node && tone);
    };
    return { element, show };
  });
  return { element: list.element, update: () => list.show(now()) };
}
