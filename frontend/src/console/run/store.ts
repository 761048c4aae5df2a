// Everything that a page knows about one run. `Link` fills the store, and the parts read it.
// After `goTo`, numbers, summary and events are those of that moment; `live`, `config`, `shards` and `advice` stay the present.

import type { Refusal } from "../drawer/subscription.js";
import { isSidePort } from "../graph/layout/place.js";
import { clock, dated } from "../parts/format.js";
import { isAlarming, markOf } from "./findings.js";
import { type Column, Decoder, type Port, portsOf, stateName } from "./frames.js";
import type { Place } from "./generated_answers.js";
import type {
  AdviceRow,
  Checkpoint,
  ConfigInForce,
  ConsoleIncident,
  EarlierRun,
  Fields,
  News,
  Present,
  RunEvent,
  RunOnTimeline,
  Shard,
  ShownEnd,
  Summary,
  TimelineAnswer,
  Topology,
  Visit,
} from "./messages.js";
import { acrossRuns, growth, lastOf, type Moment, SECONDS_KEPT, SMOOTH, Timeline, withEvents } from "./moments.js";
import { type Point, pointsIn } from "./points.js";
import { type Speed, speedOf, thinnedSpeed } from "./speed.js";

const SHARE_WINDOW = 2.3; // seconds
const RATE_WINDOW = 1.1;
const PACE_WINDOW = 120;
export const SILENT = 3; // seconds without a message after which the kernel counts as silent
const CHECKPOINTS_KEPT = 200;
export const SPANS = { "10 min": SECONDS_KEPT, "1 h": 3600, "24 h": 86_400, "7 d": 604_800 };
const DENSE = 12; // moments in a minute
const LEAST_WINDOW = 10; // seconds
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
  /** Whether it is the root of an alarming incident. */
  alarms: boolean;
}

export class Store {
  readonly ports: Port[];
  /** The indexes of each node's ports. */
  readonly portsOfNode: number[][];
  /** The ports by which items enter the graph. */
  readonly inflow: number[];
  /** The ports that count for each node: those with an edge, except `error` and `late`; of a sink, its inputs. */
  readonly mainPorts: number[][];
  readonly listeners = new Set<() => void>();
  /** The summary of the present, whichever moment is shown. */
  live: Summary = { state: "created", ready: false, reasons: [] };
  config: ConfigInForce | null = null;
  advice: AdviceRow[] = [];
  /** Of the last week, newest first. */
  endedIncidents: ConsoleIncident[] = [];
  canMute = false;
  /** Of the latest run, newest first. */
  checkpoints: Checkpoint[] = [];
  /** By number. */
  shards = new Map<string, Shard>();
  /** The report of the last Step, until the run is resumed. */
  step: Fields | null = null;
  /** Oldest first, and how many more there were. */
  earlier: EarlierRun[] = [];
  leftOut = 0;
  /** How the run ended, if this is a record. */
  recorded: ShownEnd | null = null;
  edition = 0;
  /** What the record has of the last week. */
  recordedPoints: Point[] = [];
  edits: RunEvent[] = [];
  runs: RunOnTimeline[] = [];
  /** To where the run can go back. They are known only while History is open. */
  places: Place[] = [];
  liveEvents: RunEvent[] = [];
  /** Set while a moment is shown that the kernel has read from the record. */
  visit: Visit | null = null;
  /** The `at` of the moment that is shown; null for the present. */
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
  private windowEnd = Infinity;
  private chosenSpan: number | null = null;
  private before: { run: number; events: RunEvent[] } | null = null;
  private rated: Moment[] = [];
  private paced: Moment[] = [];
  /** The moments since the run was started or resumed, and the speeds that were worked out from them. */
  private flowing: Moment[] = [];
  private readonly speeds = new Map<string, Speed>();
  private lastMessageAt = performance.now();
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
    this.mainPorts = topology.nodes.map(({ role }, node) =>
      this.portsOf(node, role === "sink" ? "in" : "out").filter((port) => this.isConnected(this.ports[port].label)),
    );
  }

  get last(): Moment | null {
    return this.recent.at(-1) ?? null;
  }

  get summary(): Summary {
    return this.moment !== null && this.last ? this.last.summary : this.live;
  }

  get events(): RunEvent[] {
    const own = this.moment !== null && this.last ? this.last.events : this.liveEvents;
    if (this.before?.run !== this.run) this.before = { run: this.run, events: eventsBefore(this) };
    return this.run ? [...own, ...this.before.events] : own;
  }

  /** The index of the run that is shown: one of `earlier`, or one more for the latest. */
  get run(): number {
    return this.last?.run ?? this.earlier.length;
  }

  /** The run that is shown, unless it is the latest. */
  get earlierRun(): EarlierRun | null {
    const run = this.earlier[this.run] ?? null;
    return this.visit && run?.started_at !== this.visit.summary.started ? null : run;
  }

  /** The errors by kind as they were at the moment that is shown; null if the run must be asked for them. */
  get keptRefusals(): Refusal[] | null {
    return (this.visit ?? this.earlierRun)?.refusals ?? null;
  }

  /** How the run ended, if the last moment of an earlier or recorded run is shown. */
  get end(): ShownEnd | null {
    const { seconds, ends } = this.timeline;
    if (this.moment !== null && this.last !== seconds.at(ends[this.run] ?? -1)) return null;
    return this.earlierRun ?? this.recorded;
  }

  /** Whether a moment is shown of whose last minute the record has kept little. */
  get isThinned(): boolean {
    return (
      this.visit !== null && this.seconds.length > 1 && lastOf(this.seconds, 60).length < DENSE && this.uptime() > 60
    );
  }

  /** Whether moments may be of another day. */
  get hasDates(): boolean {
    const isLong = new Date(1000 * this.knownSince).toDateString() !== new Date(1000 * this.now()).toDateString();
    return this.recorded !== null || isLong;
  }

  timeText(wall: number): string {
    return this.hasDates ? dated(wall) : clock(wall);
  }

  /** The wall time of the present, by the kernel's clock. It stands still when the run has ended. */
  now(): number {
    return (this.timeline.recent.at(-1)?.clock ?? 0) + this.sinceFrame();
  }

  /** The oldest wall time of which the page knows figures. */
  private get knownSince(): number {
    const [point] = this.recordedPoints;
    return Math.min(point ? point.at - point.seconds : Infinity, this.timeline.seconds[0]?.clock ?? this.now());
  }

  /** How many seconds the timeline and the charts show. By default all that is known, of a live run up to a day. */
  get span(): number {
    if (this.chosenSpan !== null) return this.chosenSpan;
    const now = this.now();
    const known = Math.min(now - this.knownSince - SMOOTH, this.recorded ? Infinity : SPANS["24 h"]);
    const least = Math.max(known, this.moment !== null && this.last ? now - this.last.clock : 0);
    return Object.values(SPANS).find((each) => each >= least) ?? SPANS["7 d"];
  }

  setSpan(seconds: number): void {
    this.chosenSpan = seconds;
    this.windowEnd = Infinity;
    this.show();
  }

  /** The wall times at which the timeline begins and ends. */
  window(): [from: number, to: number] {
    const to = Math.min(this.now(), this.windowEnd);
    return [Math.min(Math.max(to - this.span, this.knownSince), to - LEAST_WINDOW), to];
  }

  /** Move the timeline to a moment that lies outside it. So a short span zooms in on the past. */
  private follow(): void {
    const shown = this.moment === null ? undefined : this.last?.clock;
    const to = Math.min(this.now(), this.windowEnd);
    if (shown === undefined) this.windowEnd = Infinity;
    else if (shown > to || shown < to - this.span)
      this.windowEnd = Math.max(shown, this.knownSince + this.span / 2) + this.span / 2;
  }

  /** Whether the run had ended at the moment that is shown. */
  get over(): boolean {
    return OVER.has(this.summary.state);
  }

  /** Whether the run has ended by now. Nothing more is heard of a record. */
  get ended(): boolean {
    return OVER.has(this.live.state) || this.recorded !== null;
  }

  // --- Messages ---

  replace(present: Present, history: DataView): void {
    const isNew = (present.edition ?? 0) !== this.edition;
    if (isNew) this.begin(present);
    this.canMute = present.can_mute ?? false;
    this.shards = new Map();
    this.liveEvents = [];
    const known = this.timeline.recent.at(-1)?.uptime ?? -1; // up to there the page may have more frames than the kernel
    this.apply(present);
    let summary = this.live;
    let events: RunEvent[] = [];
    let run = 0;
    const frames = this.decoder.all(history);
    for (const [i, frame] of frames.entries()) {
      const then = present.past?.[i];
      if (then?.run) events = [];
      if (then?.run && isNew) this.timeline.restart();
      run = then?.run ?? run;
      if (then) {
        summary = { ...summary, ...then.summary };
        events = withEvents(events, then.events);
      }
      if (i === frames.length - 1) {
        summary = this.live;
        events = this.liveEvents;
      } else if (present.past?.[i + 1]?.run) events = this.earlier[run].events;
      if (run === this.timeline.ends.length && frame.uptime >= known) this.timeline.add(frame, summary, events);
    }
    if (this.recorded) this.timeline.keepLast();
    this.frameAt = performance.now();
    this.changed();
  }

  frame(content: News, view: DataView): void {
    this.apply(content);
    const frame = this.decoder.one(view);
    const before = this.timeline.recent.at(-1)?.uptime ?? -1;
    if (frame.uptime >= before || this.ended) this.timeline.add(frame, this.live, this.liveEvents);
    if (frame.uptime > before) this.frameAt = performance.now();
    this.changed();
  }

  /** Nothing happens in the run. Shards may have answered or saved a checkpoint meanwhile, or the advice has changed. */
  beat(content: News): void {
    this.apply(content);
    this.changed();
  }

  noteMessage(unreadable: string | null = null): void {
    this.lastMessageAt = performance.now();
    this.unreadable = unreadable;
  }

  lost(): void {
    this.gone = true;
    this.changed();
  }

  /** `unreadable` says why the kernel, which answers, cannot read the run. */
  changed(unreadable: string | null = null): void {
    this.noteMessage(unreadable);
    this.show();
  }

  takeTimeline(timeline: TimelineAnswer): void {
    this.recordedPoints = pointsIn(timeline);
    this.edits = timeline.edits;
    this.runs = timeline.runs;
    this.show();
  }

  takePlaces(places: Place[]): void {
    this.places = places;
    this.show();
  }

  stepped(report: Fields): void {
    this.step = report;
    this.goTo(null);
  }

  /** Show the run as it was at the moment with this `at`, or with null as it is. */
  goTo(moment: number | null): void {
    this.moment = moment;
    this.visit = null;
    if (moment !== null) this.seconds = this.timeline.until(moment); // a copy, which stays when the page forgets them
    this.show();
  }

  /** Show the last of these frames. */
  goToVisit(visit: Visit, frames: DataView): void {
    const timeline = new Timeline(Infinity);
    for (const frame of new Decoder(this.topology).all(frames)) timeline.add(frame, visit.summary, visit.events);
    timeline.keepLast();
    const run = this.earlier.filter(({ started_at }) => (started_at ?? 0) < (visit.summary.started ?? 0)).length;
    this.visit = visit;
    this.seconds = timeline.seconds.map((moment) => ({ ...moment, run }));
    this.moment = timeline.seconds[timeline.seconds.length - 1].at;
    this.show();
  }

  /** Work out the figures of the moment that is shown, and tell the views. */
  show(): void {
    const { moment } = this;
    if (moment === null) this.seconds = this.timeline.seconds;
    const moments = moment === null ? this.timeline.recent : this.seconds;
    this.recent = lastOf(moments, this.smooth ? SMOOTH : SHARE_WINDOW);
    this.rated = this.smooth ? this.recent : lastOf(this.recent, RATE_WINDOW);
    this.flowing = lastOf(this.seconds, SECONDS_KEPT).filter(({ uptime }) => uptime >= (this.summary.resumed ?? 0));
    if (this.last && this.last.uptime !== this.flowing.at(-1)?.uptime) this.flowing.push(this.last);
    this.paced = lastOf(this.flowing, PACE_WINDOW);
    this.follow();
    this.speeds.clear();
    this.version += 1;
    for (const listener of this.listeners) listener();
  }

  private apply({ summary, events, config, shards, advice, incidents, ended_incidents, checkpoints }: News): void {
    if (summary) {
      if (summary.state !== "paused" || summary.resumed !== this.live.resumed) this.step = null;
      this.live = summary;
      this.summaryAt = performance.now();
    }
    if (incidents) this.live = { ...this.live, incidents };
    if (ended_incidents) this.endedIncidents = ended_incidents;
    if (checkpoints) {
      const once = new Map(
        [...checkpoints, ...this.checkpoints].map((each) => [`${each.at} ${each.id} ${each.shard}`, each]),
      );
      this.checkpoints = [...once.values()].sort((a, b) => b.at - a.at).slice(0, CHECKPOINTS_KEPT);
    }
    if (advice) this.advice = advice;
    if (config !== undefined) this.config = config;
    for (const [number, news] of Object.entries(shards ?? {})) {
      if (news) this.shards.set(number, { ...this.shards.get(number), ...news } as Shard);
      else this.shards.delete(number);
    }
    this.liveEvents = withEvents(this.liveEvents, events);
  }

  private begin({ edition = 0, earlier = [], left_out = 0, recorded = null }: Present): void {
    this.edition = edition;
    this.earlier = earlier;
    this.leftOut = left_out;
    this.recorded = recorded;
    this.moment = null;
    this.visit = null;
    this.before = null;
    this.checkpoints = [];
    this.timeline = new Timeline(recorded ? Infinity : SECONDS_KEPT);
  }

  // --- Numbers for the parts ---

  /** The inputs or outputs of a node, except `error` and `late`. */
  portsOf(node: number, way: Port["way"]): number[] {
    return this.portsOfNode[node].filter((port) => this.ports[port].way === way && !isSidePort(this.ports[port].name));
  }

  total(ports: number[]): number {
    return this.last ? itemsAt(ports)(this.last) : 0;
  }

  /** Items a second, in the last second; on a cluster, in the last five. */
  private rateOf(items: (moment: Moment) => number): number {
    return growth(this.rated, items, this.smooth);
  }

  /** The rate of these ports together, over a span that fits their stream. */
  speed(ports: number[]): Speed {
    const nodes = ports.map((port) => this.ports[port].node);
    return this.speedOf(String(ports), itemsAt(ports), nodes);
  }

  /** The same for any counter of these nodes. `name` tells it from all others. */
  speedOf(name: string, items: (moment: Moment) => number, nodes: number[]): Speed {
    const known = this.speeds.get(name);
    if (known) return known;
    const now = (this.last?.uptime ?? 0) + this.idle();
    const rate = this.rateOf(items);
    const speed = this.isThinned ? thinnedSpeed(this.seconds, items) : speedOf(this.flowing, items, rate, now);
    const hasEnded = nodes.every((node) => stateName(this.last?.states[node] ?? 0) === "ended");
    if (hasEnded || this.summary.state === "paused") speed.rate = rate;
    this.speeds.set(name, speed);
    return speed;
  }

  /** Seconds since the frame that is shown, as far as beats say that nothing has changed in them. */
  idle(): number {
    if (this.moment !== null) return 0;
    return Math.max(0, this.sinceFrame() - Math.max(0, this.silence() - SILENT));
  }

  /** The items a second of these ports together, at each moment but the first; NaN where a run begins or lacks them. */
  series(ports: number[], all = this.charted()): { moments: Moment[]; rates: number[] } {
    const names = ports.map((port) => this.topology.nodes[this.ports[port].node].name);
    const lacks = this.earlier.map(({ added }) => names.every((name) => added.includes(name)));
    const moments = all.slice(1);
    const seconds = this.smooth ? SMOOTH : 0;
    const rates = moments.map(({ run }, i) => {
      if (run !== all[i].run || lacks[run]) return NaN;
      return growth(lastOf(all, seconds, i + 1), itemsAt(ports), this.smooth);
    });
    return { moments, rates };
  }

  /** The moments that charts show. */
  charted(): Moment[] {
    return acrossRuns(this.seconds, this.span);
  }

  capacity(edge: number): number {
    return this.last?.capacity[edge] ?? this.topology.edges[edge].capacity;
  }

  /** How many items came too late for some or all results of a node. */
  tooLate(node: number): number {
    return (this.last?.late[node] ?? 0) + this.partlyLate(node);
  }

  partlyLate(node: number): number {
    return this.countOf(node, "partly_late");
  }

  countOf(node: number, counter: string): number {
    return this.countsOf(node).find(({ field }) => field === counter)?.count ?? 0;
  }

  /** The counters that only some nodes have, where they are not 0. */
  countsOf(node: number) {
    const name = this.topology.nodes[node]?.name;
    return (this.summary.counts ?? []).filter((each) => each.node === name);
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

  /** Shares of the last seconds, or of the whole time if the run has ended. */
  share(column: Column, index: number): number {
    const { last, recent } = this;
    if (!last) return 0;
    if (this.over || recent.length < 2) {
      return last.uptime > 0 ? Math.min(1, last[column][index] / last.uptime) : 0;
    }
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
      flows: this.rateOf(itemsAt(this.portsOfNode[index])) > 0,
      over: this.over,
      cut: this.isCut(index),
      busy: this.share("busy", index),
      slots: this.summary.slots?.find(([node]) => node === name)?.[1] ?? null,
      blocked: this.share("blocked", index),
      mark: markOf(this.summary, name, this.last?.signals.bytes[index]),
      alarms: isAlarming(this.summary, name),
    };
  }

  /** Whether the run ended before this node had finished. */
  isCut(index: number): boolean {
    const { ending } = this.summary;
    return Boolean(ending?.cut && !ending.finished.includes(this.topology.nodes[index].name));
  }

  uptime(): number {
    const atFrame = this.last?.uptime ?? 0;
    return this.moment === null ? atFrame + this.sinceFrame() : atFrame;
  }

  /** Seconds from a wall time of the kernel's clock until now. */
  age(wall: number): number {
    return Math.max(0, (this.timeline.recent.at(-1)?.wall ?? wall) + this.sinceFrame() - wall);
  }

  private sinceFrame(): number {
    if (this.ended || this.gone) return 0;
    if (this.live.started === null || this.stale() !== null) return 0;
    return (performance.now() - this.frameAt) / 1000;
  }

  /** Seconds since a run in another process last answered the kernel; null while it answers. */
  stale(): number | null {
    const { stale = null } = this.live;
    return stale === null || this.ended ? null : stale + (performance.now() - this.summaryAt) / 1000;
  }

  silence(): number {
    return this.ended ? 0 : (performance.now() - this.lastMessageAt) / 1000;
  }

  /** Whether there is no news: the process does not answer the kernel, or the kernel does not answer this page. */
  unheard(): boolean {
    return this.unreadable !== null || this.stale() !== null || this.silence() > SILENT;
  }
}

/** The events of the runs before the one that is shown, newest first, with one for each restart. */
function eventsBefore({ earlier, run, live }: Store): RunEvent[] {
  return earlier
    .slice(0, run)
    .map(({ at, word, events }, i) => {
      const message = `a new run began; the one before: ${word}, ${dated(at)}`;
      const began = earlier[i + 1] ? earlier[i + 1].started_at : live.started;
      const restart = { at: began ?? at, event: "run.restarted", level: "info", message };
      const all = [{ ...restart, error: null, node: null, asked: null, times: 1 }, ...events];
      return all.map((event) => ({ ...event, earlier: true }));
    })
    .reverse()
    .flat();
}

function itemsAt(ports: number[]): (moment: Moment) => number {
  return ({ items }) => ports.reduce((all, port) => all + items[port], 0);
}
