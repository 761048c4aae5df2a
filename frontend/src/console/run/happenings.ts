// Incidents, edits, repairs and runs as one list, which History shows and the timeline and the charts mark.

import { about, capital, duration } from "../parts/format.js";
import { sentenceOf } from "./findings.js";
import type { Place } from "./generated_answers.js";
import type { ConsoleIncident, RunEvent, RunOnTimeline } from "./messages.js";
import type { Store } from "./store.js";

export interface Happening {
  key: string;
  kind: "incident" | "edit" | "action" | "savepoint" | "start" | "end";
  /** Wall times. Only an incident lasts; an open one until Infinity. */
  at: number;
  until: number;
  /** Only what is wrong now has the tone "warning" or "failed". Trouble that is over has "was-trouble". */
  tone: string;
  /** A word or two, such as "setting" or "38 min". */
  label: string;
  /** What a chart writes beside its mark. */
  mark: string;
  sentence: string;
  node: string | null;
  incident?: ConsoleIncident;
  /** To where the run can go back from here. */
  place?: Place;
}

const known = new WeakMap<Store, { from: unknown[]; all: Happening[] }>();

/** Newest first. It is the same list as long as nothing in it has changed. */
export function happeningsOf(store: Store): Happening[] {
  const { live, endedIncidents, liveEvents, earlier, edits, runs, places } = store;
  const from = [live, endedIncidents, liveEvents, earlier, edits, places];
  const before = known.get(store);
  if (before?.from.every((each, i) => each === from[i])) return before.all;
  const events = [...edits, ...earlier.flatMap((run) => run.events), ...liveEvents];
  const incidents = [...endedIncidents, ...(live.incidents ?? [])].filter(
    ({ cause, node }) => cause !== "no news" && (cause !== "run failed" || node !== null), // the run's end has its row
  );
  const found = [
    ...incidents.map((each) => ofIncident(each, store)),
    ...events.filter(({ change }) => change !== undefined).map(ofEdit),
    ...events.filter(({ action }) => action).map(ofAction),
    ...[...runs, ...earlier, store.recorded ?? latestRun(store)].flatMap(ofRun),
  ];
  // Of two with one key, the later is the newer word on the same thing.
  const byKey = new Map<string, Happening>(found.map((each) => [each.key, each]));
  for (const place of places) {
    const own = ofPlace(place);
    byKey.set(own.key, { ...(byKey.get(own.key) ?? own), place });
  }
  const all = [...byKey.values()].sort((a, b) => b.at - a.at);
  known.set(store, { from, all });
  return all;
}

function ofIncident(incident: ConsoleIncident, store: Store): Happening {
  const { id, began, node, severity, cause } = incident;
  const ended = incident.ended ?? (store.ended ? store.now() : null);
  const isOver = ended !== null && incident.tone !== "failed";
  const pastTone = severity === "change" ? "change" : "was-trouble";
  return {
    ...{ key: id, kind: "incident", at: began, until: ended ?? Infinity, node, incident },
    tone: isOver ? pastTone : incident.tone,
    label: ended === null ? "open" : about(ended - began),
    mark: node ? `${cause}: ${node}` : cause,
    sentence: sentenceOf(incident),
  };
}

function ofEdit({ at, event, message, change = "", asked }: RunEvent): Happening {
  const isCode = event === "run.changed";
  const sentence = isCode ? capital(message) : change;
  const label = isCode ? "code" : "setting";
  return instant("edit", at, at, label, change, asked ? `${sentence}, ${asked}` : sentence);
}

function ofAction({ at, action = "", message, node, asked }: RunEvent): Happening {
  const sentence = sentenceOf({ node, sentence: asked ? `${message}; asked ${asked}` : message });
  return instant("action", at, at, action, action, sentence); // without a link: a node is often called "dead"
}

/** The row of a savepoint, or of an edit whose event the page does not have. */
function ofPlace({ name, taken_at, edit }: Place): Happening {
  if (edit) return instant("edit", edit.at, edit.at, "edit", "edit", edit.summary);
  return instant("savepoint", taken_at, taken_at, "savepoint", "", `Savepoint ${name} was taken.`);
}

type Run = Omit<RunOnTimeline, "number"> & { number: number | null; word?: string };

function latestRun(store: Store): Run {
  const { started = null, ending } = store.live;
  const number = store.runs.find(({ started_at }) => started_at === started)?.number ?? null;
  const outcome = `ended: ${ending?.sentence || ending?.word.toLowerCase()}`;
  return { number, started_at: started, at: ending ? store.now() : null, outcome, is_bad: false, word: ending?.word };
}

function ofRun({ number, started_at, at, outcome, is_bad, word }: Run): Happening[] {
  const name = number === null ? "The run" : `Run ${number}`;
  const began =
    started_at === null ? [] : [instant("start", started_at, started_at, "start", "restart", `${name} began.`)];
  if (at === null) return began;
  const ran = started_at === null ? "" : ` It ran ${duration(at - started_at)}.`;
  const end = instant(
    "end",
    started_at ?? at,
    at,
    word?.split(/[:,]/)[0].toLowerCase() ?? "end",
    "",
    `${name} ${outcome}.${ran}`,
  );
  return [...began, { ...end, tone: is_bad ? "was-trouble" : "" }];
}

function instant(kind: Happening["kind"], id: number, at: number, label: string, mark: string, sentence: string) {
  return { key: `${kind} ${id}`, kind, at, until: at, tone: "", label, mark, sentence, node: null };
}

/** Those between two wall times, oldest first. The first start is no restart, and of the ends only bad ones count. */
export function marksBetween(store: Store, from: number, to: number): Happening[] {
  const all = happeningsOf(store);
  const firstStart = all.findLast(({ kind }) => kind === "start");
  const isMark = (each: Happening) =>
    each !== firstStart && each.kind !== "savepoint" && (each.kind !== "end" || each.tone !== "");
  return all.filter((each) => each.until >= from && each.at <= to && isMark(each)).reverse();
}
