// Take the console to a moment of the past. The page has the last minutes itself, and asks the kernel for older ones.

import type { Happening } from "./happenings.js";
import type { Link } from "./link.js";
import type { ConsoleIncident } from "./messages.js";
import type { Moment } from "./moments.js";
import type { Store } from "./store.js";

/** The page needs no record if it has two moments within so many seconds of the wanted time, for their rates. */
const NEAR = 2.5;
/** The page has ten minutes of its own, so the record need not be read more often. */
const RENEW = 240_000;

interface Wish {
  at: number;
  incident?: ConsoleIncident;
}

export class Travel {
  /** The wall time that the user has last asked for. The moment that is shown may lie beside it. */
  aim = 0;
  /** Whether the kernel is looking for that moment. */
  isWaiting = false;
  /** Why the moment that is shown is not the one that was asked for. */
  problem = "";
  private next: Wish | null = null;
  private isAsking = false;
  private renewed = { at: -Infinity, store: null as Store | null, state: "" };

  constructor(private readonly link: Link) {}

  /** Ask for the timeline, if it is due. */
  renew(): void {
    const { store } = this.link;
    const state = `${store.edition} ${store.live.started} ${store.ended}`;
    const { renewed } = this;
    const isFresh = store.ended || performance.now() - renewed.at < RENEW;
    if (store.gone || (renewed.store === store && renewed.state === state && isFresh)) return;
    this.renewed = { at: performance.now(), store, state };
    this.link.request("timeline", {}, ({ timeline }) => timeline && store.takeTimeline(timeline));
  }

  toPresent(): void {
    this.settle("");
    this.link.store.goTo(null);
  }

  toHappening({ kind, at, incident }: Happening): void {
    const { store } = this.link;
    const run = kind === "end" ? store.earlier.findIndex((each) => each.at === at) : -1;
    if (run < 0) this.to(kind === "incident" || kind === "end" ? at : at + 1, incident);
    else this.toEnd(run);
    this.aim = at;
  }

  /** Show the last moment of an earlier run. */
  toEnd(run: number): void {
    const { store } = this.link;
    this.settle("");
    this.aim = store.earlier[run].at;
    store.goTo(store.timeline.seconds[store.timeline.ends[run]]?.at ?? null);
  }

  /** Show the moment nearest to a wall time, or the first that has this incident. */
  to(at: number, incident?: ConsoleIncident): void {
    const { store } = this.link;
    this.aim = at;
    const own = ownMoment(store, { at, incident });
    const first = store.timeline.seconds.find(({ run }) => run === store.earlier.length);
    const isOwnTime = !store.recorded && first !== undefined && at >= first.clock;
    const isNear = store.timeline.seconds.filter(({ clock }) => Math.abs(clock - at) <= NEAR).length > 1;
    const isGood = incident ? isOwnTime && own && has(own, incident) : isOwnTime || isNear;
    if (isGood || store.gone) {
      this.settle(isGood ? "" : "the kernel is gone");
      store.goTo(own?.at ?? null);
      return;
    }
    this.isWaiting = true;
    this.next = { at, incident };
    this.ask();
    store.show();
  }

  private settle(problem: string): void {
    this.isWaiting = false;
    this.next = null;
    this.problem = problem;
  }

  /** One question is under way at a time, so that dragging does not pile them up. */
  private ask(): void {
    const wish = this.next;
    if (!wish || this.isAsking) return;
    const { store } = this.link;
    this.isAsking = true;
    this.next = null;
    this.link.request("moment", { at: wish.at, incident: wish.incident?.id }, ({ visit, reason = "" }, [frames]) => {
      this.isAsking = false;
      if (!this.isWaiting || store !== this.link.store) return this.settle("");
      const { next } = this;
      if (!next) this.settle(visit ? "" : reason);
      const own = ownMoment(store, wish);
      if (visit) store.goToVisit(visit, frames);
      // The page may have seen a run that no record has.
      const isOwnBetter = wish.incident
        ? store.last && !has(store.last, wish.incident) && own && has(own, wish.incident)
        : distance(own, wish.at) + NEAR < distance(store.last, wish.at);
      if (!visit || isOwnBetter) store.goTo(own?.at ?? null);
      this.ask();
    });
  }
}

function has({ summary }: Moment, { id, node, cause }: ConsoleIncident): boolean {
  return (summary.incidents ?? []).some((each) => each.id === id && each.node === node && each.cause === cause);
}

function distance(moment: Moment | null | undefined, at: number): number {
  return moment ? Math.abs(moment.clock - at) : Infinity;
}

function ownMoment({ timeline: { seconds } }: Store, { at, incident }: Wish): Moment | undefined {
  const nearest = seconds.reduce((best, each) => (distance(each, at) < distance(best, at) ? each : best), seconds[0]);
  return (incident && seconds.find((each) => has(each, incident))) || nearest;
}
