// The words for what the run has found out about itself. The page judges nothing: it shows the summary of its moment.

import { about, bytes, capital } from "../parts/format.js";
import type { ConsoleIncident, PlacedSymptom, ServerUser, Standstill, Summary } from "./messages.js";

/** As in status/findings.py. */
export function causeOf({ cause, split }: Standstill): string {
  if (split) return "quiet split";
  return cause === "silent source" ? "silent" : cause;
}

/** Other sentences begin with the name of a node, which stays as it is written. */
export function standstillText({ sentence, split }: Standstill): string {
  return split ? capital(sentence) : sentence;
}

export function endOf({ ends = {} }: Summary, node: string): ServerUser | null {
  return Object.hasOwn(ends, node) ? ends[node] : null;
}

/** The incidents that are open trouble, and that nobody has muted. Nothing else is orange. */
export function alarms({ incidents = [] }: Summary): ConsoleIncident[] {
  return incidents.filter(({ tone }) => tone === "warning" || tone === "failed");
}

/** Whether an alarming incident began at this node, or with null anywhere. If causes are given, it has one of them. */
export function isAlarming(summary: Summary, node: string | null, ...causes: string[]): boolean {
  return alarms(summary).some(
    (each) => (node === null || each.node === node) && (!causes.length || causes.includes(each.cause)),
  );
}

/** Return the words that mark a node in the drawing: its incident, or else how it sets the pace of the run; or "". */
export function markOf(summary: Summary, node: string, stateBytes = NaN): string {
  const { slowest, standstill, waiting, incidents = [], logs = {} } = summary;
  const { cause, limit } = incidents.find((each) => each.node === node) ?? {};
  if (limit === "log" && Object.hasOwn(logs, node)) return `log ${bytes(logs[node][0])}`;
  if (cause === "growing state" && stateBytes > 0) return `${bytes(stateBytes)}, grows`;
  if (cause && cause !== "slow node") return cause;
  if (standstill?.source === node) return causeOf(standstill);
  const needs = waiting?.node === node ? about(waiting.seconds) : "";
  if (cause || slowest === node) return needs ? `bottleneck · ${needs}` : "bottleneck";
  return needs && `needs ${needs}`;
}

/** With its full stop. The name of a node stays as it is written. */
export function sentenceOf({ node, sentence }: PlacedSymptom): string {
  return `${node && sentence.startsWith(node) ? sentence : capital(sentence)}.`;
}

/** Return what was edited in a node's code, with the remedy; "" if nothing was. */
export function editOf({ edited = {} }: Summary, node: string): string {
  return Object.hasOwn(edited, node) ? edited[node] : "";
}

/** Return the whole sentences about a node: its incidents or else how it sets the pace, and what others do to it. */
export function findingsAt(
  { slowest, bottleneck, standstill, waiting, incidents = [] }: Summary,
  node: string,
): string[] {
  const own = incidents.filter((each) => each.node === node).map(sentenceOf);
  const effects = incidents.flatMap((each) => each.effects).filter((each) => each.node === node);
  const pace = [
    !own.length && standstill?.source === node && standstillText(standstill),
    !own.length && slowest === node && bottleneck?.replaceAll(" -> ", " → "),
    waiting?.node === node && capital(waiting.text),
  ];
  return [...own, ...pace.flatMap((sentence) => (sentence ? [`${sentence}.`] : [])), ...effects.map(sentenceOf)];
}
