// Of a source or sink: its server, how far it is behind, and the weakest guarantee on its paths.

import { counted, duration } from "../parts/format.js";
import { endOf } from "../run/findings.js";
import type { Store } from "../run/store.js";

export function reachText(store: Store, node: string): string | null {
  const end = endOf(store.summary, node);
  if (!end?.server || store.over) return null;
  if (end.reachable === null) return "not yet known";
  return end.reachable ? "reachable" : "away";
}

/** Return for how many seconds the oldest item of a source has waited outside; NaN if that is not known. */
export function secondsBehind({ summary: { behind = {} } }: Store, node: string): number {
  return Object.hasOwn(behind, node) ? behind[node] : NaN;
}

/** Return all of these facts as one line; "" if the node has none. */
export function endText(store: Store, index: number): string {
  const { name } = store.topology.nodes[index];
  const end = endOf(store.summary, name);
  if (!end) return "";
  const items = store.last?.backlog[index] ?? NaN;
  const seconds = secondsBehind(store, name);
  return [
    end.server && [end.server, reachText(store, name)].filter(Boolean).join(": "),
    items > 0 && `${counted(items, "item")} outside`,
    seconds > 0 && `${duration(seconds)} behind`,
    end.why ? `${end.guarantee}, because ${end.why}` : end.guarantee,
  ]
    .filter(Boolean)
    .join(" · ");
}
