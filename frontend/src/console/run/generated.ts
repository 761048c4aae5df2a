// Generated from Python by `python -m tests.typescript`. Do not edit.

/** The shape of a run, and its address if it is in another process. */
export interface Topology extends RunShape {
  url: string | null;
}

/** A message from the feed: a frame, a beat, or the present. */
export interface FeedMessage extends News {
  frame?: true;
  beat?: true;
  present?: Present;
}

/** The fields that each shard has. */
export interface Shard {
  state: string;
  worker: string;
  epoch: number;
  config: number | null;
  frontier: number | null;
  lag: number | null;
  saved: number | null;
  heard: number | null;
}

/** The answer to "timeline". */
export interface TimelineAnswer {
  /** For each field of `Point` in recording/points.py, its values. */
  points: Record<string, number[]>;
  edits: RunEvent[];
  runs: RunOnTimeline[];
}

/** The answer to "moment". Its frames are those up to that moment. */
export interface Visit {
  summary: RunSummary;
  events: RunEvent[];
  refusals: NodeRefusal[];
  checkpoints: CheckpointRecord[];
}

/** What stays the same during a run: its names, in the order of the numbers in a frame. */
export interface RunShape {
  graph: string;
  host: string;
  nodes: GraphNode[];
  edges: GraphEdge[];
}

/** Whatever has changed. */
export interface News {
  summary?: RunSummary;
  /** Those that are new, newest first. */
  events?: RunEvent[];
  /** Those that are new, newest first. */
  checkpoints?: CheckpointRecord[];
  /** Of a beat: they replace those of the summary. */
  incidents?: ConsoleIncident[];
  /** Those of the last week, newest first. */
  ended_incidents?: ConsoleIncident[];
  advice?: AdviceRow[];
  config?: ConfigInForce | null;
  /** By number: those fields of a shard that have changed, or nothing if it is gone. */
  shards?: Record<string, Record<string, unknown> | null>;
}

/** All that a new page needs. */
export interface Present extends News {
  can_mute?: boolean;
  /** By the index of a frame. */
  past?: Record<string, FrameChange>;
  /** It rises when the past becomes known and at each restart. The following fields come with it. */
  edition?: number;
  shape?: RunShape;
  earlier?: EarlierRun[];
  left_out?: number;
  /** Set if this is a record, in which nothing changes. */
  recorded?: ShownEnd | null;
}

/** An event, which has happened `times` times. */
export interface RunEvent {
  at: number;
  event: string;
  level: string;
  message: string;
  error: string | null;
  node: string | null;
  /** Who has caused it, and why. */
  asked: string | null;
  times: number;
  /** Events of one kind are repetitions of each other, and become one entry. */
  kind?: string;
  /** Of a change of the configuration or the code: what has changed. */
  change?: string;
  /** The word for a repair, such as "reprocess". Other events have none. */
  action?: string;
}

/** A run of the last week. */
export interface RunOnTimeline {
  number: number;
  started_at: number | null;
  /** When it ended, if it has. */
  at: number | null;
  /** Words that follow "the run". */
  outcome: string;
  is_bad: boolean;
}

/** The facts about a run that change slowly. */
export interface RunSummary extends SummaryFacts {
  /** The uptime at which the run was last resumed. */
  resumed: number | null;
  /** The nodes that await calls or have workers, each with how many items it can work on at once. */
  slots: [string, number][];
  /** By node: which of its code was defined again since the start, and the remedy. */
  edited: Record<string, string>;
  failure: FailureHelp | null;
}

/** The items that `node` refused with one kind of error. */
export interface NodeRefusal extends RefusalStatus {
  node: string;
}

/** One attempt to write a checkpoint. */
export interface CheckpointRecord {
  /** When it ended, as wall time in seconds. */
  at: number;
  /** From its barrier until it was committed, or failed. */
  seconds: number;
  /** Either "committed" or "failed". */
  result: string;
  id: number | null;
  /** Of all the state that a resume from it reads. */
  size_bytes: number | null;
  largest_node: string | null;
  largest_bytes: number | null;
  shard: number | null;
}

/** A node, with the names of its ports. To keep large graphs small, what is false or empty is left out. */
export interface GraphNode {
  name: string;
  kind: string;
  role: "source" | "step" | "sink";
  ins: string[];
  outs: string[];
  /** Whether it is a step that makes watermarks, as a source does. */
  sets_time?: boolean;
  has_keys?: boolean;
  /** Whether it is an Expect. */
  has_rules?: boolean;
  /** Whether it is a DeadLetters. */
  keeps_letters?: boolean;
  /** Whether frames count its inserts, updates and deletions. */
  has_changes?: boolean;
  /** The parts that it belongs to, the outermost first. */
  part?: string[];
}

/** An edge between two ports. `capacity` is that at the start; frames follow it on a cluster. */
export interface GraphEdge {
  source: string;
  target: string;
  capacity: number;
}

/** One thing that has gone wrong. Its `node` is the root. */
export interface ConsoleIncident extends PlacedSymptom {
  id: string;
  cause: string;
  severity: string;
  tone: "failed" | "warning" | "change" | "muted" | "ended";
  /** The name of the limit that comes near. */
  limit: string | null;
  began: number;
  ended: number | null;
  effects: PlacedSymptom[];
  /** The edit before it, with which `sentence` ends. */
  after: ConfigEdit | null;
  muted: MuteNote | null;
  runbook: string;
}

/** An offer to change the run, or what has come of it. */
export interface AdviceRow extends AdviceOutcome {
  row: number;
  cause: string;
  /** The node of the diagnosis. */
  node: string;
  /** By node: the new arguments. */
  tuning: Record<string, Record<string, number | null>>;
  /** Of an offer: the text of its button. Its price, a risk, and the diagnosis follow. */
  label?: string;
  price?: string;
  warning?: string;
  why?: string;
  /** Of all other stages: the old and the new value. The lines that keep the change follow. */
  change?: string;
  code?: string;
  file?: string;
}

/** The configuration in force. */
export interface ConfigInForce {
  version: number;
  /** Whether Reload has a file to read. */
  has_file: boolean;
  /** The name, value and source of each field. */
  rows: [string, string, string][];
}

/** What changed with a frame of the history. */
export interface FrameChange {
  /** Those fields of the summary that have changed. */
  summary?: Record<string, unknown>;
  events?: RunEvent[];
  /** Set where a further run begins. */
  run?: number;
}

/** A run before the latest. */
export interface EarlierRun extends ShownEnd {
  events: RunEvent[];
  refusals: NodeRefusal[];
  checkpoints: CheckpointRecord[];
  /** The nodes that the graph has gained since. */
  added: string[];
  removed: string[];
}

/** The end of a run as consoles and reports show it. */
export interface ShownEnd {
  /** Such as "Failed", "Killed" or "Drained". */
  word: string;
  /** Chooses the colour: "ok", "ended", "paused", "short" (something was left undone or dropped), "failed", "lost". */
  tone: string;
  /** How it ended, in words that continue a sentence which begins with "the run". */
  outcome: string;
  is_bad: boolean;
  /** The run's number in the record, if there is a record. */
  number: number | null;
  started_at: number | null;
  /** When it ended or was last heard of. */
  at: number;
  uptime: number;
  /** Whether the run itself has reported its end, and did not just fall silent. */
  has_ending: boolean;
  traceback: string | null;
}

/** The part of a summary that each read of a run tells. */
export interface SummaryFacts {
  state: string;
  ready: boolean;
  reasons: string[];
  /** For each reason, the node that it is about. */
  reason_nodes: (string | null)[];
  causes: string[];
  /** For how many seconds the run's process has not answered. */
  stale: number | null;
  /** The sentence about the bottleneck. */
  bottleneck: string | null;
  /** The edge on which items wait for the bottleneck. */
  slow_edge: string | null;
  /** The bottleneck, if it is a node. */
  slowest: string | null;
  /** Why `slowest` is the bottleneck. */
  slow_why: string | null;
  standstill: Standstill | null;
  waiting: WaitingBarrier | null;
  /** Set if that takes long. */
  to_drain: ToDrain | null;
  /** The node that holds the frontier back. */
  holder: string | null;
  split: HoldingSplit | null;
  /** The sources that have splits. */
  in_splits: string[];
  ends: Record<string, ServerUser>;
  /** By source: for how many whole seconds its oldest item has waited outside. */
  behind: Record<string, number>;
  /** By node: whether it works on columns, where rows begin, and why. */
  columns: Record<string, string>;
  /** By node at which rows cost much: why they begin there, and what to write instead. */
  costly_rows: Record<string, string>;
  /** Those that are not 0. */
  counts: OptionalCounter[];
  /** A sentence for each node with timers that has taken items out of order. */
  disorder: string[];
  /** The open ones, worst first. */
  incidents: ConsoleIncident[];
  hangs: NodeWithHang[];
  /** By node: what its state counts, such as "key". */
  units: Record<string, string>;
  /** The nodes that match their items against a table. */
  lookups: string[];
  /** By source: about how many bytes of log its server keeps for it, and the most that it will keep. */
  logs: Record<string, [number, number | null]>;
  started: number | null;
  kept: Kept | null;
  breakpoint: BreakpointStatus | null;
  ending: ShownEnding | null;
  shards: ClusterHeader | null;
  losses: LossLine[];
  /** How many items the results lack from before the run resumed. The frames do not count them. */
  dropped_earlier: number;
  drain: DrainInProgress | null;
}

/** All that is shown of a failure. The browser gets it with these field names. */
export interface FailureHelp {
  node: string | null;
  item: string | null;
  error: string;
  /** The innermost is last. */
  lines: OwnLine[];
  /** The message about the state that is kept; "" if there is none. */
  kept: string;
  losses: string;
  ways: WayOn[];
}

/** The items that a node refused with one kind of error: the same class, from the same line. */
export interface RefusalStatus {
  /** The class, such as "ValueError"; "other errors" for all that came after a node's first ten kinds. */
  kind: string;
  /** The user's line that led to it, such as "flights.py:12"; empty if that is not known. */
  place: string;
  count: number;
  /** The traceback of the first of these items. */
  traceback: string | null;
  /** At most five, newest first. */
  examples: RefusedItem[];
}

/** One symptom at one place. */
export interface PlacedSymptom {
  node: string | null;
  sentence: string;
}

/** A change of the configuration. */
export interface ConfigEdit {
  at: number;
  by: string | null;
}

/** The mute of an incident. Without `until`, its level was declared normal. */
export interface MuteNote {
  until: number | null;
  by: string;
  reason: string;
}

/** How far an offer has come. Once it is taken, it has a `verdict`, and later an effect. */
export interface AdviceOutcome {
  stage: "offer" | "applying" | "measuring" | "helped" | "failed" | "unknown" | "undone" | "taken-back" | "replaced";
  verdict?: string;
  figure?: string;
  sentence?: string;
}

/** A source whose event time does not advance. */
export interface Standstill {
  source: string;
  /**
   * It sends nothing; its items are late after one from the future; they all have the same event time; or they have
   * gone back in time, and are late.
   */
  cause: "silent source" | "time in the future" | "same time" | "old items";
  sentence: string;
  /** Of a "silent source" of which only some splits are silent: the one that holds event time back. */
  split: string | null;
}

/** A barrier that takes long. */
export interface WaitingBarrier {
  node: string;
  seconds: number;
  text: string;
  /** Whether it is that of a drain whose time will be up first. */
  drops: boolean;
}

/** What a drain would wait for. */
export interface ToDrain {
  node: string;
  items: number;
  seconds: number;
  /** A time limit that is enough for it. */
  enough: number;
}

/** The split that is furthest behind in event time, of the source that is furthest behind. */
export interface HoldingSplit {
  source: string;
  split: string;
  state: "reading" | "ahead" | "unopened" | "new" | "quiet" | "idle" | "ended";
  /** Why it holds event time back, and the remedy if there is one. */
  sentence: string;
}

/** A source or sink of a graph that uses a server. */
export interface ServerUser {
  server: string | null;
  reachable: boolean | null;
  /** The weakest on the paths to it. */
  guarantee: string;
  /** Why that is not "effectively once". */
  why: string;
}

/** A counter that only some nodes have. */
export interface OptionalCounter {
  node: string;
  field: string;
  count: number;
  text: string;
}

/** A node with a call that hangs. */
export interface NodeWithHang {
  node: string;
  /** Without one, its calls cannot be set aside. */
  has_error_edge: boolean;
  is_in_threads: boolean;
}

export interface Kept {
  last: number | null;
  from: number | null;
  problem: string | null;
}

/** The breakpoint from `run.pause(when=…, at=…)`. */
export interface BreakpointStatus {
  /** A port or an edge. */
  at: string;
  /** The condition, for people. */
  when: string;
  hits: number;
  /** The item at which the run is paused, as `redact` shows it; None if there is none. */
  item: string | null;
  /** The edges on which that item waits. */
  edges: string[];
  /** Why the condition may miss items, such as a misspelt field. */
  problem: string | null;
}

/** How the console shows the end of a run. */
export interface ShownEnding {
  /** The headline, such as "Drained". */
  word: string;
  tone: "ok" | "ended" | "paused" | "short" | "failed";
  /** What was lost, and what to do about it. Empty if there is nothing to say. */
  sentence: string;
  /** Whether the run ended before its nodes had finished. */
  cut: boolean;
  /** If it was `cut`: the sources that had finished before. */
  finished: string[];
}

/** What the tab Shards shows above its table. */
export interface ClusterHeader {
  text: string;
  troubles: string[];
  standby: boolean;
  parts: ClusterPart[];
}

/** A line in the account of losses. Its numbers are in the frames. */
export interface LossLine {
  cause: string;
  place: string;
  advice: string;
}

/** A drain that has begun. */
export interface DrainInProgress {
  phase: string;
}

/** A line of the user's code in the failing call. */
export interface OwnLine {
  /** A file's name, or a cell such as "cell [3]". */
  source: string;
  number: number;
  function: string;
  code: string;
}

/** One way on: its name, what to do in a sentence or two, and the code for it. */
export interface WayOn {
  title: string;
  text: string;
  code: string;
}

/** An item that a node refused, and its error, as far as the graph's `redact` allows. */
export interface RefusedItem {
  /** Wall time in seconds. */
  at: number;
  item: string;
  error: string;
}

/** A process or server of a cluster. */
export interface ClusterPart {
  role: string;
  name: string;
  url: string | null;
  /** Of a process: whether it reaches each server, if that is known. A server has no links. */
  links: Record<string, boolean | null> | null;
  problem: string | null;
}
