// What jupyter/feed.py and jupyter/console.py send, besides the numbers of a frame.

import type { Refusal } from "../drawer/subscription.js";

export interface GraphNode {
  name: string;
  kind: string;
  role: "source" | "step" | "sink";
  /** Whether it is a step that makes watermarks, as a source does. */
  sets_time?: boolean;
  has_keys?: boolean;
  /** Whether it is an Expect. */
  has_rules?: boolean;
  /** The parts that it belongs to, the outermost first. */
  part?: string[];
  ins: string[];
  outs: string[];
}

/** `capacity` is that at the start; `Store.capacity` follows it on a cluster. */
export interface GraphEdge {
  source: string;
  target: string;
  capacity: number;
}

export interface Topology {
  graph: string;
  host: string;
  url: string | null;
  nodes: GraphNode[];
  edges: GraphEdge[];
}

export interface Standstill {
  source: string;
  cause: "silent source" | "time in the future" | "same time" | "old items";
  sentence: string;
  /** Set if only some splits of a "silent source" are silent. */
  split?: string | null;
}

/** A source or sink of a graph that uses a server. */
export interface End {
  server: string | null;
  reachable: boolean | null;
  /** The weakest on the paths to it, and why it is not "effectively once". */
  guarantee: string;
  why: string;
}

/** What has happened, what is kept, and the ways on; see engine/events/ways_on.py. */
export interface FailureHelp {
  node: string | null;
  item: string | null;
  error: string;
  /** The user's lines in the failing call. The innermost is last. */
  lines: { source: string; number: number; function: string; code: string }[];
  kept: string;
  losses: string;
  ways: { title: string; text: string; code: string }[];
}

/** One symptom at one place. */
export interface Finding {
  node: string | null;
  sentence: string;
}

/** One thing that has gone wrong; see jupyter/incidents.py. Its `node` is the root. Times are wall times. */
export interface Incident extends Finding {
  id: string;
  cause: string;
  severity: string;
  tone: "failed" | "warning" | "change" | "muted" | "ended";
  /** The name of the limit that comes near. */
  limit: string | null;
  began: number;
  ended: number | null;
  effects: Finding[];
  /** The edit before it, with which `sentence` ends. */
  after: { at: number; by: string | null } | null;
  /** Without `until`, its level was declared normal. */
  muted: { until: number | null; by: string; reason: string } | null;
  runbook: string;
}

/** As `CheckpointRecord` in status/signals/figures.py. */
export interface Checkpoint {
  at: number;
  seconds: number;
  result: string;
  id: number | null;
  size_bytes: number | null;
  largest_node: string | null;
  largest_bytes: number | null;
  shard: number | null;
}

export interface Summary {
  state: string;
  ready: boolean;
  reasons: string[];
  causes?: string[];
  /** For each reason, the node that it is about. */
  reason_nodes?: (string | null)[];
  stale?: number | null;
  /** The sentence about the bottleneck, the edge on which items wait for it, and its name if it is a node. */
  bottleneck?: string | null;
  slow_edge?: string | null;
  slowest?: string | null;
  /** Why `slowest` is the bottleneck. */
  slow_why?: string | null;
  standstill?: Standstill | null;
  /** A barrier that takes long. `drops`: it is that of a drain whose time will be up first. */
  waiting?: { node: string; seconds: number; text: string; drops: boolean } | null;
  /** What a drain would wait for, if that takes long. `enough` is a time limit for it. */
  to_drain?: { node: string; items: number; seconds: number; enough: number } | null;
  /** Of the nodes that await calls or have workers: how many items they can work on at once. */
  slots?: [node: string, slots: number][];
  holder?: string | null;
  /** The split that the frontier cannot pass, and why. */
  split?: { source: string; split: string; sentence: string } | null;
  /** The sources that have splits. */
  in_splits?: string[];
  ends?: Record<string, End>;
  /** By source: for how many whole seconds its oldest item has waited outside. */
  behind?: Record<string, number>;
  /** By node: whether it works on columns, where rows begin, and why. */
  columns?: Record<string, string>;
  /** By node at which rows cost much: why they begin there, and what to write instead. */
  costly_rows?: Record<string, string>;
  /** The counters that only some nodes have, where they are not 0. */
  counts?: { node: string; field: string; count: number; text: string }[];
  /** A sentence for each node with timers that has taken items out of order. */
  disorder?: string[];
  /** By node: which of its code was defined again since the start, and the remedy. */
  edited?: Record<string, string>;
  /** The open ones, worst first. */
  incidents?: Incident[];
  /** By node: what its state counts, such as "key". */
  units?: Record<string, string>;
  /** The nodes that match their items against a table. */
  lookups?: string[];
  started?: number | null;
  /** The uptime at which the run was last resumed. */
  resumed?: number | null;
  kept?: { last: number | null; from: number | null; problem: string | null } | null;
  ending?: { tone: string; word: string; sentence: string; cut: boolean; finished: string[] } | null;
  failure?: FailureHelp | null;
  breakpoint?: {
    at: string;
    when: string;
    hits: number;
    item: string | null;
    edges: string[];
    problem: string | null;
  } | null;
  shards?: { text: string; troubles: string[]; standby: boolean; parts: ClusterPart[] } | null;
  /** The account of losses. Its numbers are in the frames. */
  losses?: { cause: string; place: string; advice: string }[];
  /** How many items the results lack from before the run resumed. The frames do not count them. */
  dropped_earlier?: number;
  drain?: { phase: string } | null;
}

export interface RunEvent {
  at: number;
  event: string;
  level: string;
  message: string;
  error: string | null;
  node: string | null;
  asked: string | null;
  times: number;
  /** Of a change of the configuration: what has changed. */
  change?: string;
  /** Whether it is of a run before the one that is shown. */
  earlier?: boolean;
}

export interface Config {
  version: number;
  schema: number;
  epoch: number;
  sha256: string;
  /** Whether Reload has a file to read. */
  has_file: boolean;
  rows: [name: string, value: string, source: string][];
  reloads: Record<string, number>;
  successful: boolean | null;
}

export interface Shard {
  state: string;
  worker: string;
  epoch: number;
  config: number | null;
  frontier: number | null;
  lag: number | null;
  saved: number | null;
  heard: number | null;
  [node: `node ${string}`]: [received: number, sent: number, errors: number, late: number, held: number] | undefined;
}

/** An offer to change the run, or what has come of it; see jupyter/panels/advice_board.py. */
export interface AdviceRow {
  row: number;
  stage: "offer" | "applying" | "measuring" | "helped" | "failed" | "unknown" | "undone" | "taken-back" | "replaced";
  cause: string;
  /** The node of the diagnosis, and by node the new arguments. */
  node: string;
  tuning: Record<string, Record<string, number | null>>;
  /** Of an offer: the text of its button, its price, a risk, and the diagnosis. */
  label?: string;
  price?: string;
  warning?: string;
  why?: string;
  /** Of all other stages: the old and the new value, the effect, and the lines that keep the change. */
  change?: string;
  verdict?: string;
  figure?: string;
  sentence?: string;
  code?: string;
  file?: string;
}

export interface News {
  /** Those that are new, newest first. */
  checkpoints?: Checkpoint[];
  /** Of a beat: they replace those of the summary. */
  incidents?: Incident[];
  /** Those of the last day, newest first. */
  ended_incidents?: Incident[];
  advice?: AdviceRow[];
  summary?: Summary;
  events?: RunEvent[];
  config?: Config | null;
  shards?: Record<string, Partial<Shard> | null>;
}

/** How a run ended; see jupyter/earlier_runs.py. */
export interface ShownEnd {
  word: string;
  tone: string;
  /** Words that follow "the run". */
  outcome: string;
  is_bad: boolean;
  number: number | null;
  started_at: number | null;
  at: number;
  uptime: number;
  has_ending: boolean;
  traceback: string | null;
}

export interface EarlierRun extends ShownEnd {
  events: RunEvent[];
  refusals: Refusal[];
  checkpoints: Checkpoint[];
  /** The nodes that the graph has gained and lost since. */
  added: string[];
  removed: string[];
}

export interface Present extends News {
  can_mute?: boolean;
  /** What changed with the frames of the history, by their index. `run` is set where the next run begins. */
  past?: Record<number, { summary?: Partial<Summary>; events?: RunEvent[]; run?: number }>;
  /** It rises when the past becomes known and at each restart. The following fields come with it. */
  edition?: number;
  shape?: Omit<Topology, "url">;
  earlier?: EarlierRun[];
  left_out?: number;
  /** Set if this is a record, in which nothing changes. */
  recorded?: ShownEnd | null;
}

// biome-ignore lint/suspicious/noExplicitAny: each verb and each service has fields of its own, which its caller knows
export type Fields = Record<string, any>;

export interface Answer extends Fields {
  answer: string;
  stage: "queued" | "done" | "refused";
  reason?: string;
}

export interface Content extends News, Fields {
  frame?: true;
  beat?: true;
  present?: Present;
  unreadable?: string;
}

/** A process or server of a cluster. */
export interface ClusterPart {
  role: string;
  name: string;
  url: string | null;
  /** Of a process: whether it reaches each server, or null where that is not known. A server has no links. */
  links: Record<string, boolean | null> | null;
  problem: string | null;
}
