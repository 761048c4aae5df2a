// What sets the pace of the run, and what holds its frontier back. The tab Nodes and the drawing both say it.

import { duration, eventTime } from "../parts/format.js";
import { naming, type Words } from "../parts/names.js";
import { OK_UP_TO } from "../parts/tones.js";
import { holderOf } from "../run/figures.js";
import { nodesOfEdge } from "../run/port_names.js";
import type { Store } from "../run/store.js";

export function bottleneckIn(store: Store): Words {
  const { bottleneck, slowest, slow_edge: slow, state } = store.summary;
  if (store.over) return "The run has ended. Shares are of its time in all.";
  if (!bottleneck) return state === "paused" ? "The run is paused." : "All nodes keep up with their input.";
  const edge = store.topology.edges.findIndex(({ source, target }) => `${source} -> ${target}` === slow);
  // Without this, an edge that is blocked and almost empty looks like a mistake.
  const isBlocked = edge >= 0 && store.share("waited", edge) > OK_UP_TO;
  const queued = store.last?.queued[edge] ?? 0;
  const isPaced = isBlocked && queued < store.capacity(edge);
  const paced = isPaced ? " Sources wait for it, and bring in only what it can soon finish." : "";
  return naming(`${bottleneck.replaceAll(" -> ", " → ")}.${paced}`, [slowest, ...nodesOfEdge(slow ?? "")]);
}

export function heldBy(store: Store): Words {
  const { standstill } = store.summary;
  if (standstill && !standstill.split) return naming(`${standstill.sentence}.`, [standstill.source]);
  const { frontier = NaN, newest = NaN } = store.last ?? {};
  if (Number.isNaN(frontier))
    return Number.isNaN(newest) ? "These items have no event time." : "No sink has a frontier yet.";
  const complete = `Complete up to ${eventTime(frontier)}`;
  if (store.over || !(newest > frontier)) return `${complete}.`;
  const holder = holderOf(store);
  const held = holder ? ["; ", { node: holder }, " holds it back"] : [];
  return [`${complete}, ${duration(newest - frontier)} behind the newest item`, ...held, "."];
}
