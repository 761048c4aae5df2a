// The answers of `follow` and `why`, and what has happened at an arrival.
//
// Python cannot send all answers, because together they may be quadratic. So `way` and `origin` repeat the walks and
// the layout of engine/tracing/answers.py, and tests/browser/test_trace.py holds them to the same texts.

import type { Mark, Scene, Step } from "./scene.js";

export interface Answer {
  text: string;
  /** The steps on the way of an item, or those of which a result is made. */
  steps: Set<Step>;
  tooLate: Set<Step>;
  /** The number of the item that has closed the window; 0 if there is none. */
  closer: number;
}

/** Our own words, in which dates are shortened, and then a text with the user's data. */
type Line = [own: string, data?: string];
const SHOWN = 10;
const SHOWN_AT_PORT = 3;
const LINES_OF_A_KIND = 4; // in the story of one arrival

export const count = (number: number) => number.toLocaleString("en-US");
const items = (number: number) => `${count(number)} item${number === 1 ? "" : "s"}`;
const at = (step: Step) => (step.time ? `, time ${step.time}` : "");

export function answerFor(scene: Scene, mark: Mark): Answer {
  return mark.isResult ? origin(scene, mark) : way(scene, mark.step);
}

/** Return these steps and all that `neighbours` leads to, in the order in which they were recorded. */
export function reached(first: Step[], neighbours: (step: Step) => Step[]): Step[] {
  const seen = new Set(first);
  for (const step of seen) for (const next of neighbours(step)) seen.add(next);
  return [...seen].sort((one, other) => one.index - other.index);
}

function way(scene: Scene, first: Step): Answer {
  const steps = reached([first], (step) => step.children);
  const certain = new Set(reached([first], (step) => step.children.filter((child) => child.isExact)));
  const maybe = (step: Step) => (certain.has(step) ? "" : "maybe: ");
  const atPorts = steps.filter((step) => step.port);
  const byPort = grouped(atPorts, (step) => step.port);
  const width = Math.max(0, ...byPort.map(([step]) => step.port.length));
  const lines: Line[] = [[`Item ${first.n} of ${first.node}${at(first)}`, first.port ? "" : `: ${first.shown}`]];
  for (const group of byPort) {
    for (const step of group.slice(0, SHOWN_AT_PORT)) {
      lines.push([`  ${(step === group[0] ? step.port : "").padEnd(width)}  ${maybe(step)}`, step.shown]);
    }
    if (group.length > SHOWN_AT_PORT)
      lines.push([`  ${"".padEnd(width)}  and ${count(group.length - SHOWN_AT_PORT)} more`]);
  }
  const ends = steps.flatMap((step) => step.ends);
  for (const [end, ...others] of grouped(ends, (end) => `${end.node}.${end.kind}`)) {
    const sentence = `End: ${maybe(end.step)}${end.text}${others.length ? ` (${count(others.length + 1)} times)` : ""}.`;
    lines.push(end.kind === "refused" ? ["", sentence] : [sentence]);
  }
  const closer = ends.find((end) => end.closer)?.closer ?? 0;
  const isStillWaiting = scene.is_cut && ends.some((end) => end.kind === "unused");
  lines.push(...closingItem(scene, closer), ...doubts(scene, isStillWaiting || steps.some((step) => step.isCut)));
  return { text: textOf(lines), steps: new Set(steps), tooLate: new Set(), closer };
}

function origin(scene: Scene, result: Mark): Answer {
  const steps = reached([result.step], (step) => step.parents);
  const used = new Set(steps);
  const sources = steps.filter((step) => step.n);
  const vague = [...new Set(steps.filter((step) => !step.isExact).map((step) => step.node))];
  const held = steps.flatMap((step) => step.held ?? []);
  const window = held.filter((each) => each.isWindow).at(-1) ?? held.at(-1);
  const missed = steps.flatMap((step) => step.held?.late ?? []);
  const late = reached(missed, (step) => (step.isExact ? step.parents : [])).filter(
    (step) => step.n && !used.has(step),
  );

  const lines: Line[] = [[`Result ${result.n} at ${result.node}: `, result.step.shown]];
  if (window) lines.push([`${window.sent}.`], ...closingItem(scene, window.closer));
  let amount = items(sources.length);
  if (vague.length) amount = `at most ${amount}, because ${vague.join(" and ")} may keep earlier ones`;
  lines.push([`It is made of ${amount}${sources.length ? ":" : "."}`], ...listed(scene, sources, "items"));
  if (late.length)
    lines.push([`It lacks ${items(late.length)} that came too late:`], ...listed(scene, late, "too_late"));
  lines.push(...doubts(scene, result.step.isCut));
  return { text: textOf(lines), steps: used, tooLate: new Set(late), closer: window?.closer ?? 0 };
}

function closingItem(scene: Scene, n: number): Line[] {
  return n ? [[`Item ${n} is `, scene.marks[n - 1].step.shown]] : [];
}

function doubts(scene: Scene, isCut: boolean): Line[] {
  if (isCut) return [["The trace was cut short, so a whole run may give another result."]];
  if (!scene.has_given_inputs) return [];
  return [["This holds for the items of inputs=; among others, a run may give another result."]];
}

function listed(scene: Scene, steps: Step[], attribute: string): Line[] {
  const lines = steps.slice(0, SHOWN).map((step): Line => {
    return [`  item ${step.n}${scene.has_several_sources ? ` of ${step.node}` : ""}${at(step)}: `, step.shown];
  });
  if (steps.length > SHOWN) lines.push([`  and ${count(steps.length - SHOWN)} more; .${attribute} has all`]);
  return lines;
}

/** Return what has happened at a tick: the arrival, the watermarks, what was left out, and what was sent. */
export function story(scene: Scene, tick: number): string {
  if (tick === 0) return "Nothing has arrived yet.";
  const item = tick < scene.last ? scene.marks[tick - 1].step : undefined;
  const ending = { end: "The input ends.", cut: "The trace cuts the input short." }[scene.ending] ?? "The trace fails.";
  const lines: Line[] = [item ? [`Item ${item.n} of ${item.node} arrives${at(item)}: `, item.shown] : [ending]];
  for (const [source, stairs] of Object.entries(scene.stairs)) {
    const [since, , time] = stairs.filter(([each]) => each <= tick).at(-1) ?? [];
    if (since === tick) lines.push([`The watermark of ${source} moves to ${time}.`]);
    else if (time && source === item?.node) lines.push([`The watermark of ${source} stays at ${time}.`]);
  }
  const ends = scene.ends.filter((end) => end.tick === tick && end.kind !== "sink");
  const left = ends.map((end): Line => ["", `${subject(end.step)}: ${end.text}.`]);
  const results = scene.marks.filter((mark) => mark.isResult && mark.tick === tick);
  const sent = results.map((mark): Line => [`Result ${mark.n} at ${mark.node}: `, mark.step.shown]);
  for (const some of [left, sent]) {
    const shown = some.length > LINES_OF_A_KIND ? LINES_OF_A_KIND - 1 : some.length;
    lines.push(...some.slice(0, shown));
    if (some.length > shown) lines.push([`  and ${count(some.length - shown)} more`]);
  }
  return textOf(lines);
}

function continuesOneItem(step: Step): boolean {
  return step.isExact && !step.held?.isWindow && step.parents.length === 1;
}

function subject(step: Step): string {
  while (!step.n && continuesOneItem(step)) step = step.parents[0];
  return step.n ? `Item ${step.n}` : step.shown;
}

function grouped<T>(all: T[], keyOf: (each: T) => string): T[][] {
  const groups = new Map<string, T[]>();
  for (const each of all) {
    const group = groups.get(keyOf(each));
    if (group) group.push(each);
    else groups.set(keyOf(each), [each]);
  }
  return [...groups.values()];
}

/** A time on the same day as the one before it keeps only its clock time. */
function textOf(lines: Line[]): string {
  let day = "";
  const shortened = (whole: string, date: string, clock: string) => {
    const isSame = date === day;
    day = date;
    return isSame ? clock : whole;
  };
  return lines.map(([own, data = ""]) => own.replace(/(\d{4}-\d\d-\d\d) ([\d:]{8}) UTC/g, shortened) + data).join("\n");
}
