// What the kernel sends, besides the numbers of a frame. jupyter/messages.py declares it; here is what a page adds.

import type * as sent from "./generated.js";

export type * from "./generated.js";

export type Checkpoint = sent.CheckpointRecord;

/** Before the first message, a page has made up only these three fields. */
export type Summary = Pick<sent.RunSummary, "state" | "ready" | "reasons"> & Partial<sent.RunSummary>;

export interface RunEvent extends sent.RunEvent {
  /** Whether it is of a run before the one that is shown. */
  earlier?: boolean;
}

export interface Shard extends sent.Shard {
  [node: `node ${string}`]: [received: number, sent: number, errors: number, late: number, held: number] | undefined;
}

// biome-ignore lint/suspicious/noExplicitAny: each verb and each service has fields of its own, which its caller knows
export type Fields = Record<string, any>;

export interface Answer extends Fields {
  answer: string;
  stage: "queued" | "done" | "refused";
  reason?: string;
}

export interface Content extends sent.FeedMessage, Fields {
  unreadable?: string;
}
