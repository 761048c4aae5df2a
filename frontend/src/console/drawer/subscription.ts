// Tells the kernel what one drawer shows, and passes on its news. jupyter/panels/drawer.py is the other end.

import type { Link } from "../run/link.js";
import type { Item } from "./items/columns.js";
import type { Rule } from "./rules.js";

const RENEW = 5000;

export interface Wish {
  port?: string;
  text?: string;
  refusers?: string[];
  /** The source whose splits are shown. */
  splits?: string;
  /** The node whose rules are shown. */
  rules?: string;
}

export interface Refusal {
  node: string;
  kind: string;
  place: string;
  count?: number;
  traceback?: string | null;
  examples?: { at: number; item: string; error: string }[];
}

export type SplitState = "reading" | "ahead" | "unopened" | "new" | "quiet" | "idle" | "ended";

export interface Split {
  name: string;
  state: SplitState;
  items: number;
  watermark: number | null;
  backlog: number | null;
  backlog_seconds?: number | null;
  holds: boolean;
}

export type Lag = [name: string, items: number | null, seconds: number | null];

export interface Splits {
  counts: Partial<Record<SplitState, number>>;
  listed: Split[];
}

export interface DrawerNews {
  turn?: number;
  items?: Item[];
  passed?: number;
  skipped?: number;
  problem?: string;
  /** Only the kinds and fields that have changed. */
  refusals?: Refusal[];
  splits?: Splits;
  /** Of all splits, if they are more than those listed. */
  lags?: Lag[];
  rules?: Rule[];
}

export type NewsListener = (news: DrawerNews) => void;
/** Each section of the open tab may call this in each update. */
export type Want = (wish: Wish, onNews: NewsListener) => void;

export class Subscription {
  readonly view = Math.random().toString(36).slice(2);
  private readonly stopListening: () => void;
  private wish: Wish = {};
  private listeners: NewsListener[] = [];
  private turn = 0;
  private renewal?: ReturnType<typeof setInterval>;

  constructor(private readonly link: Pick<Link, "request" | "onContent"> & { store: { ended: boolean } }) {
    this.stopListening = link.onContent((content) => this.receive(content.drawer?.[this.view]));
  }

  /** Ask for all that the sections wish, in place of what was asked for before. */
  want(wishes: Parameters<Want>[] = []): void {
    const wish: Wish = Object.assign({}, ...wishes.map(([each]) => each));
    const listeners = wishes.map(([, each]) => each);
    const hasSame =
      listeners.length === this.listeners.length && listeners.every((each, i) => each === this.listeners[i]);
    if (hasSame && JSON.stringify(wish) === JSON.stringify(this.wish)) return;
    this.wish = wish;
    this.listeners = listeners;
    this.turn += 1;
    clearInterval(this.renewal);
    if (listeners.length) this.renewal = setInterval(() => this.link.store.ended || this.send(), RENEW);
    this.send();
  }

  close(): void {
    this.want();
    this.stopListening();
  }

  private send(): void {
    const { view, turn } = this;
    this.link.request("drawer", { view, turn, ...this.wish }, ({ news, reason }) =>
      this.receive({ turn, problem: reason, ...news }),
    );
  }

  private receive(news?: DrawerNews): void {
    if (news?.turn === this.turn) for (const listener of this.listeners) listener(news);
  }
}
