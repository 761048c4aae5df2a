// Generated from Python by `python -m tests.typescript`. Do not edit.

/** The ten keys of a node that got the most items, the hottest first. It prints as a table. */
export interface HotKeys {
  node: string;
  summary: string;
  keys: HotKey[];
  /** How many items were sent to the node. */
  passed: number;
  /** Of how many of them the key was seen. */
  seen: number;
  /** How many different keys these had. */
  distinct: number;
  seconds: number;
}

/** The mean seconds that recent items have spent at one node. */
export interface LatencyStep {
  node: string;
  /** On the edge before it, which may lead from shard to shard. */
  waited: number;
  /** In the node itself. */
  stayed: number;
}

/** How late the items of a node came since the run began or resumed, and which `lag` would keep them. */
export interface Lateness {
  node: string;
  /** The advice in words. */
  sentence: string;
  /** The advised lag in seconds. With several sources it is the greatest of `lags`. */
  lag: number;
  /** The share of the items that it would keep: 0 to 1. */
  share: number;
  /** How many seconds later results would come with it. */
  delay: number;
  /** The advised lag of each source before the node. One that has sent no late items keeps its lag. */
  lags: Record<string, number>;
  /** How many items came, late or not. */
  items: number;
  /** How many of the items came too late for some or all of their results. */
  late: number;
  /** The present lag, and what it has kept. After a change of the lag: what it would have kept. */
  now: LagChoice;
  /** The histogram: each round lag that would keep more than the one before it. */
  choices: LagChoice[];
  /** A few late items, newest first, after the graph's `redact`: the first five, and then at most one a second. */
  samples: LateItem[];
  /** The histogram in at most ten bars, for people. */
  rows: LateRow[];
  /** How many of the `late` items were still used, as in the later ones of their sliding windows. */
  partly_late: number;
}

/** The code of one node. */
export interface NodeCode {
  /** At most 20: each function that it was given, followed by the user's functions that this calls. */
  pieces: CodePiece[];
  left_out: number;
}

/** What a node holds. Printed or in a notebook, it reads as a few sentences and a list of keys. */
export interface NodeContents {
  node: string;
  /** The answer in words, with what is estimated or missing. */
  summary: string;
  /** The largest keys, or the key that was asked for. */
  keys: KeyContents[];
  /** How many keys the node has. None in a look-up, and for a node that keeps nothing by key. */
  key_count: number | null;
  /** If False, there may be more keys than `key_count`. */
  is_count_exact: boolean;
  /** About how much memory its whole state takes, as in the Status. */
  bytes: number;
  /** The share of the state that was read. Below 1, a larger key, or the one asked for, may have been missed. */
  measured: number;
  /** Of a node of your own class: the attributes that it has set, other than its arguments. */
  attributes: [string, string][];
  /** Items that it has received, and that are in no key's value yet. */
  waiting: number;
  /** How far event time has come at the node. */
  frontier: number | null;
  /** The shards that have ended, so that their keys are not in this answer. */
  missing_shards: number[];
  /** Whether the node is gone from all processes that could be asked. */
  has_ended: boolean;
}

/** Where a node has spent its time. `await run.profile("slow")` returns one. */
export interface Profile {
  node: string;
  /** For how long the node was profiled. */
  seconds: number;
  /** The share of these seconds in which it worked or awaited; the mean over concurrent calls and shards. */
  busy: number;
  /** The share of the event loop's time that its async functions took for computing. */
  async_load: number;
  /** The largest first. Those below half a percent are left out. */
  lines: ProfileLine[];
  /** The result in a few sentences, or why there are no lines. */
  summary: string;
}

/** What a DeadLetters node holds, in groups, the largest first. It prints as a table. */
export interface Letters {
  node: string;
  /** All letters. Those of a shard that has ended are in no group; `run[node]` has them. */
  count: number;
  groups: LetterGroup[];
}

/** A sequence of the places to go back to, the newest first. */
export interface Places {
  places: Place[];
}

/** The plan for going back to a place. Nothing has changed yet. */
export interface GoingBack {
  place: Place;
  sources: Fate[];
  sinks: Fate[];
  /** The settings and tuning that will be in force, as text, by dotted name. */
  settings: Record<string, string>;
  /** How they differ from the present ones, such as "minimum: 40 → 5". */
  changes: string[];
  /** Further remarks for the user. */
  notes: string[];
  /** Why the run cannot go back there; nothing if it can. */
  refused: string[];
  /** Whether it is refused, and `allow_changed=True` would go back all the same. */
  can_insist: boolean;
  /** Of a service: the command line that goes back, once the service is stopped. Otherwise "". */
  command: string;
}

/** The effect of a change on the next items of a run. `preview["ledger"]` has the rows of that sink. */
export interface Preview {
  graph: string;
  /** The changes, such as "minimum: 10 → 40". */
  changes: string[];
  summary: string;
  /** How many items both versions have got, from all sources together. */
  items: number;
  /** By name. A node before which the preview has stopped is among them, with the items that it would get. */
  sinks: Record<string, SinkPreview>;
  /** The first node that sends other items with the change; None if there is none. */
  first_difference: string | null;
  /** Why there are fewer items than were asked for, or why a version has not finished them; None if neither is so. */
  ended_early: string | null;
  /** Whether both versions have finished their items. If not, the rows are those that had arrived by then. */
  complete: boolean;
  notes: string[];
}

/** One of the commonest keys. */
export interface HotKey {
  /** As Python writes it; "<not shown>" if the graph's `redact` hides it. */
  key: string;
  /** Its share of the node's items on all shards, from 0 to 1. */
  share: number;
  /** The shard that gets them, in a run on workers. */
  shard: number | null;
}

/** A lag, and what it would keep. */
export interface LagChoice {
  lag: number;
  /** By how many seconds the lag of a source is raised, at most. Results would come so much later. */
  delay: number;
  /** The share of all items that would not be late: 0 to 1. */
  share: number;
  /** How many late items it keeps that the choice before it does not. */
  items: number;
}

/** A late item as text, as far as the graph's privacy setting `redact` allows. */
export interface LateItem {
  item: string;
  /** Its event time. */
  time: number;
  /** When it arrived, in seconds of wall time. */
  at: number;
}

/** A bar of the histogram, with its texts. */
export interface LateRow {
  /** Its items came late by less than this, such as "2 minutes". */
  late_by: string;
  items: number;
  /** The lag that would keep them, in seconds. */
  lag: string;
  /** The share of all items that this lag would keep, such as "99.9 %". */
  keeps: string;
  is_advised: boolean;
}

/** One function, class or expression. */
export interface CodePiece {
  /** That of the function or class, after that of the argument if it was given by keyword. */
  name: string;
  /** With secrets masked. It is empty if `note` says why there is none. */
  text: string;
  note: string;
  /** Such as "shop.py" or "cell [3]"; empty for an expression. */
  file: string;
  /** The number of the first line. */
  line: number;
}

/** What a node holds for one key. */
export interface KeyContents {
  /** The key as Python writes it; "<not shown>" if the graph's `redact` hides it. */
  key: string;
  /** Its value, or one for each open window; at most 20. */
  values: KeyValue[];
  /** Its timers, each with what will happen and when; at most 20. */
  timers: string[];
  /** Whether it has more windows or timers than these. */
  has_more: boolean;
  /** About how much memory it takes. None in a look-up. */
  bytes: number | null;
  /** Which of the parallel copies of the graph has the key, if there are several. */
  shard: number | null;
}

/** A line of the user's code, with the time of the libraries that it calls. Line 0 is the time outside such code. */
export interface ProfileLine {
  /** The name of a file, or of a notebook's cell, such as "cell [3]". */
  file: string;
  line: number;
  function: string;
  /** Empty if the source cannot be found. */
  text: string;
  /** The library's function that took most of the line's time, if that is written in Python. */
  calls: string;
  /** Whether this is time in an `await`. A line may be in a profile twice: where it computes, and where it waits. */
  waits: boolean;
  seconds: number;
  /** False if the time may belong to the line before. The profiler sees a slow operator, such as `in`, only later. */
  is_exact: boolean;
  /** Its part of the node's time, from 0 to 1. */
  share: number;
}

/** The dead letters that one node has refused with one class of error. */
export interface LetterGroup {
  node: string;
  /** The name of the class, such as "ValueError". */
  error: string;
  count: number;
  /** When the oldest of them was refused, in seconds of wall time. */
  first: number;
  last: number;
  /** The error of the newest, as far as the graph's `redact` allows. */
  message: string;
  /** The newest item, in the same way. */
  item: string;
  /** How many would be late if they were reprocessed now. Only `run.dead_letters` counts these. */
  late: number;
}

/** A state to which a run can go back. Times are seconds since 1970-01-01 UTC. */
export interface Place {
  name: string;
  taken_at: number;
  bytes: number;
  /** The edit that came after it; None for a savepoint. */
  edit: Edited | null;
  /** None for a savepoint, which stays until it is deleted. */
  kept_until: number | null;
}

/** The effect of going back on one source or sink. */
export interface Fate {
  node: string;
  /** It begins with the node's name. */
  sentence: string;
  /** Of a source: how many items it has read since the place; None if that is not known. */
  items: number | null;
}

/** The rows that one sink would get: `before` without the change, and `after` with it. */
export interface SinkPreview {
  name: string;
  /** By "before", "after", "added", "removed", "changed_from" and "changed_to". The last two are in the same order. */
  rows: Record<string, RowTexts>;
  /** The first node on the way to this sink that sends other items; None if the sink gets the same. */
  first_difference: string | null;
  /** The node, such as a Call, before which the preview stops on a way to this sink. The lists lack those rows. */
  stopped_before: string | null;
}

/** A value of a key; in an open window, the value so far. */
export interface KeyValue {
  value: string;
  /** The start and end of its time window, as text; "" if it is in none. */
  window: string;
  /** How many items went into it, if the node knows that. */
  items: number | null;
  /** How the value is computed, such as "15 / 3" for a mean. */
  basis: string;
}

/** An edit, as the run's history has it. */
export interface Edited {
  /** The name of the event that has reported it, such as "config.applied" or "run.changed". */
  event: string;
  /** The `at` of that event. */
  at: number;
  /** What was changed. */
  summary: string;
  /** The version of the configuration that it has brought; None for a start. */
  version: number | null;
}

/** The first rows of one kind, and how many there are in all. */
export interface RowTexts {
  count: number;
  first: RowText[];
}

/** An item as the graph's `redact` shows it, with secrets masked. */
export interface RowText {
  text: string;
  /** Its fields, if it has any. */
  cells: ItemCell[];
}

/** One field of an item, as text. */
export interface ItemCell {
  name: string;
  text: string;
  is_number: boolean;
}
