// The words for what the run has found out about itself. The page judges nothing: it shows the summary of its moment.

import { about, capital } from "./format.js";
import type { End, Standstill, Summary } from "./messages.js";

/** As in jupyter/findings.py. */
export function causeOf({ cause, split }: Standstill): string {
  if (split) return "quiet split";
  return cause === "silent source" ? "silent" : cause;
}

/** Other sentences begin with the name of a node, which stays as it is written. */
export function standstillText({ sentence, split }: Standstill): string {
  return split ? capital(sentence) : sentence;
}

export function endOf({ ends = {} }: Summary, node: string): End | null {
  return Object.hasOwn(ends, node) ? ends[node] : null;
}

/** Return the words that mark a node in the drawing; "" if nothing was found there. */
export function markOf(summary: Summary, node: string): string {
  const { slowest, standstill, waiting } = summary;
  if (endOf(summary, node)?.reachable === false) return "server away";
  if (standstill?.source === node) return causeOf(standstill);
  const needs = waiting?.node === node ? about(waiting.seconds) : "";
  if (slowest === node) return needs ? `bottleneck · ${needs}` : "bottleneck";
  return needs && `needs ${needs}`;
}

/** Return what was edited in a node's code, with the remedy; "" if nothing was. */
export function editOf({ edited = {} }: Summary, node: string): string {
  return Object.hasOwn(edited, node) ? edited[node] : "";
}

/** Return the whole sentences about a node. */
export function findingsAt({ slowest, bottleneck, standstill, waiting }: Summary, node: string): string[] {
  const found = [
    standstill?.source === node && standstillText(standstill),
    slowest === node && bottleneck?.replaceAll(" -> ", " → "),
    waiting?.node === node && capital(waiting.text),
  ];
  return found.flatMap((sentence) => (sentence ? [`${sentence}.`] : []));
}
