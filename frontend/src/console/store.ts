// Everything that a page knows about one run. `Link` fills the store, and the parts read it.
// After `goTo`, numbers, summary and events are those of that moment; `live`, `config` and `shards` stay the present.

import { markOf } from "./findings.js";
import { type Column, Decoder, type Port, portsOf, stateName } from "./frames.js";
import type { Config, Fields, News, Present, RunEvent, Shard, Summary, Topology } from "./messages.js";
import { growth, lastOf, type Moment, SECONDS_KEPT, SMOOTH, Timeline, withEvents } from "./timeline.js";

const SHARE_WINDOW = 2.3; // seconds
const RATE_WINDOW = 1.1;
const WAIT_WINDOW = 10;
const PACE_WINDOW = 120;
const BURST = 30; // the longest time between two bursts, in seconds
export const SILENT = 3; // seconds without a message after which the kernel counts as silent
const OVER = new Set(["stopped", "failed"]);

export interface NodeState {
  state: string;
  paused: boolean;
  flows: boolean;
  over: boolean;
  cut: boolean;
  /** The share of its slots, if it has some; otherwise of the time. */
  busy: number;
  slots: number | null;
  blocked: number;
  /** Such as "bottleneck"; empty for most nodes. */
  mark: string;
}

export class Store {
  readonly ports: Port[];
  /** The indexes of each node's ports. */
  readonly portsOfNode: number[][];
  /** The ports by which items enter the graph. */
  readonly inflow: number[];
  readonly listeners = new Set<() => void>();
  /** The summary of the present, whichever moment is shown. */
  live: Summary = { state: "created", ready: false, reasons: [] };
  config: Config | null = null;
  /** By number. */
  shards = new Map<string, Shard>();
  /** The report of the last Step, until the run is resumed. */
  step: Fields | null = null;
  /** The uptime that is shown; null for the present. */
  moment: number | null = null;
  timeline = new Timeline();
  /** One moment a second, and all of the last seconds, up to the one that is shown. */
  seconds: Moment[] = [];
  recent: Moment[] = [];
  gone = false;
  unreadable: string | null = null;
  version = 0;

  private readonly decoder: Decoder;
  private readonly smooth: boolean;
  private readonly wired: Set<string>;
  private liveEvents: RunEvent[] = [];
  private rated: Moment[] = [];
  private paced: Moment[] = [];
  private heardAt = performance.now();
  private summaryAt = 0;
  private frameAt = 0;

  constructor(readonly topology: Topology) {
    this.ports = portsOf(topology);
    this.portsOfNode = topology.nodes.map(() => []);
    for (const [i, port] of this.ports.entries()) this.portsOfNode[port.node].push(i);
    this.inflow = this.ports.flatMap((port, i) =>
      port.way === "out" && topology.nodes[port.node].role === "source" ? [i] : [],
    );
    this.decoder = new Decoder(topology);
    this.smooth = topology.host === "cluster";
    this.wired = new Set(topology.edges.flatMap((edge) => [edge.source, edge.target]));
  }

  get last(): Moment | null {
    return this.recent.at(-1) ?? null;
  }

  get summary(): Summary {
    return this.moment !== null && this.last ? this.last.summary : this.live;
  }

  get events(): RunEvent[] {
    return this.moment !== null && this.last ? this.last.events : this.liveEvents;
  }

  /** Whether the run had ended at the moment that is shown. */
  get over(): boolean {
    return OVER.has(this.summary.state);
  }

  /** Whether the run has ended by now. */
  get ended(): boolean {
    return OVER.has(this.live.state);
  }

  // --- Messages ---

  replace(present: Present, history: DataView): void {
    if (present.summary?.started !== this.live.started) this.clear();
    [this.shards, this.liveEvents] = [new Map(), []];
    const known = this.timeline.recent.at(-1)?.uptime ?? -1; // up to there the page may have more frames than the kernel
    this.apply(present);
    let [summary, events] = [this.live, [] as RunEvent[]];
    const frames = this.decoder.all(history);
    for (const [i, frame] of frames.entries()) {
      const then = present.past?.[i];
      if (then) [summary, events] = [{ ...summary, ...then.summary }, withEvents(events, then.events)];
      if (i === frames.length - 1) [summary, events] = [this.live, this.liveEvents];
      if (frame.uptime >= known) this.timeline.add(frame, summary, events);
    }
    this.frameAt = performance.now();
    this.changed();
  }

  frame(content: News, view: DataView): void {
    const { summary } = content;
    if (summary && summary.started !== this.live.started) this.clear(); // the process was restarted and has a new run
    this.apply(content);
    const [frame, before] = [this.decoder.one(view), this.timeline.recent.at(-1)?.uptime ?? -1];
    if (frame.uptime >= before || this.ended) this.timeline.add(frame, this.live, this.liveEvents);
    if (frame.uptime > before) this.frameAt = performance.now();
    this.changed();
  }

  /** Nothing happens in the run. Shards may have answered or saved a checkpoint meanwhile. */
  beat(content: News): void {
    this.apply(content);
    this.changed();
  }

  heard(unreadable: string | null = null): void {
    [this.heardAt, this.unreadable] = [performance.now(), unreadable];
  }

  lost(): void {
    this.gone = true;
    this.changed();
  }

  /** `unreadable` says why the kernel, which answers, cannot read the run. */
  changed(unreadable: string | null = null): void {
    this.heard(unreadable);
    this.goTo(this.moment);
  }

  stepped(report: Fields): void {
    this.step = report;
    this.goTo(null);
  }

  /** Show the run as it was at this uptime, or with null as it is. */
  goTo(moment: number | null): void {
    this.moment = moment;
    this.seconds = moment === null ? this.timeline.seconds : this.timeline.until(moment);
    this.recent = lastOf(moment === null ? this.timeline.recent : this.seconds, this.smooth ? SMOOTH : SHARE_WINDOW);
    this.rated = this.smooth ? this.recent : lastOf(this.recent, RATE_WINDOW);
    this.paced = lastOf(this.seconds, PACE_WINDOW).filter(({ uptime }) => uptime >= (this.summary.resumed ?? 0));
    this.version += 1;
    for (const listener of this.listeners) listener();
  }

  private apply({ summary, events, config, shards }: News): void {
    if (summary) {
      if (summary.state !== "paused" || summary.resumed !== this.live.resumed) this.step = null;
      [this.live, this.summaryAt] = [summary, performance.now()];
    }
    if (config !== undefined) this.config = config;
    for (const [number, news] of Object.entries(shards ?? {})) {
      if (news) this.shards.set(number, { ...this.shards.get(number), ...news } as Shard);
      else this.shards.delete(number);
    }
    this.liveEvents = withEvents(this.liveEvents, events);
  }

  private clear(): void {
    this.moment = null;
    [this.timeline, this.shards, this.liveEvents] = [new Timeline(), new Map(), []];
  }

  // --- Numbers for the parts ---

  rate(port: number): number {
    return growth(this.rated, ({ items }) => items[port], this.smooth);
  }

  /** The items a second of these ports together, at each moment of the last `seconds`. */
  series(ports: number[], seconds = SECONDS_KEPT): { moments: Moment[]; rates: number[] } {
    const all = lastOf(this.seconds, seconds);
    const moments = all.slice(1);
    const rates = moments.map((_, i) =>
      growth(lastOf(all, this.smooth ? SMOOTH : 0, i + 1), itemsAt(ports), this.smooth),
    );
    return { moments, rates };
  }

  capacity(edge: number): number {
    return this.last?.capacity[edge] ?? this.topology.edges[edge].capacity;
  }

  /** Whether a port, such as "parse.error", has an edge. */
  isConnected(label: string): boolean {
    return this.wired.has(label);
  }

  /** Items a second over the last two minutes, or since the run was started or resumed. */
  pace(ports: number[]): number {
    const [first] = this.paced;
    return first && this.last ? growth([first, this.last], itemsAt(ports), false) : 0;
  }

  /**
   * If items arrive in bursts, and wait on edges in between, the rate of a moment means little. This is the rate from
   * the first burst to the newest, 0 if there was only one, and null if items arrive steadily.
   */
  paceOfBursts(ports: number[]): number | null {
    const waited = [...this.recent, ...lastOf(this.seconds, WAIT_WINDOW)].some(({ queued }) =>
      queued.some((items) => items > 0),
    );
    if (this.summary.state !== "running" || !waited) return null;
    const [moments, items] = [this.paced, itemsAt(ports)];
    const came = moments.slice(1).map((moment, i) => items(moment) > items(moments[i]));
    if (!came.slice(-BURST).includes(false) && ports.some((port) => this.rate(port) > 0)) return null;
    return growth(
      moments.filter((_, i) => came[i] && !came[i - 1]),
      items,
      false,
    );
  }

  /** Shares of the last seconds, or of the whole time if the run has ended. */
  share(column: Column, index: number): number {
    const { last, recent } = this;
    if (!last) return 0;
    if (this.over || recent.length < 2) return last.uptime > 0 ? Math.min(1, last[column][index] / last.uptime) : 0;
    return Math.min(
      1,
      growth(this.smooth ? recent : [recent[0], last], (moment) => moment[column][index], this.smooth),
    );
  }

  node(index: number): NodeState {
    const { name } = this.topology.nodes[index];
    return {
      state: stateName(this.last?.states[index] ?? 0),
      paused: this.summary.state === "paused",
      flows: this.portsOfNode[index].some((port) => this.rate(port) > 0),
      over: this.over,
      cut: this.isCut(index),
      busy: this.share("busy", index),
      slots: this.summary.slots?.find(([node]) => node === name)?.[1] ?? null,
      blocked: this.share("blocked", index),
      mark: markOf(this.summary, name),
    };
  }

  /** Whether the run ended before this node had finished. */
  isCut(index: number): boolean {
    const { ending } = this.summary;
    return Boolean(ending?.cut && !ending.finished.includes(this.topology.nodes[index].name));
  }

  uptime(): number {
    return (this.last?.uptime ?? 0) + (this.moment === null ? this.sinceFrame() : 0);
  }

  /** Seconds from a wall time of the kernel's clock until now. */
  age(wall: number): number {
    return Math.max(0, (this.timeline.recent.at(-1)?.wall ?? wall) + this.sinceFrame() - wall);
  }

  private sinceFrame(): number {
    const runs = !this.ended && !this.gone && this.live.started !== null && this.stale() === null;
    return runs ? (performance.now() - this.frameAt) / 1000 : 0;
  }

  /** Seconds since a run in another process last answered the kernel; null while it answers. */
  stale(): number | null {
    const { stale = null } = this.live;
    return stale === null || this.ended ? null : stale + (performance.now() - this.summaryAt) / 1000;
  }

  silence(): number {
    return this.ended ? 0 : (performance.now() - this.heardAt) / 1000;
  }

  /** Whether there is no news: the process does not answer the kernel, or the kernel does not answer this page. */
  unheard(): boolean {
    return this.unreadable !== null || this.stale() !== null || this.silence() > SILENT;
  }
}

function itemsAt(ports: number[]): (moment: Moment) => number {
  return ({ items }) => ports.reduce((all, port) => all + items[port], 0);
}
