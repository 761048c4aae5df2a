// How far event time has come at a node, and what holds it back.

import { counted, duration, eventTime } from "../parts/format.js";
import { joined, type Words } from "../parts/names.js";
import { nodeOf } from "../run/port_names.js";
import type { Shape } from "./subject.js";

interface Times extends Record<"frontiers" | "queued" | "held", ArrayLike<number>> {
  newest: number;
}

export function frontierText(shape: Shape, frame: Times, node: number, over: boolean): Words {
  if (Number.isNaN(frame.newest)) return "These items have no event time, so there is no frontier.";
  const frontier = frame.frontiers[node];
  const why = over ? "" : joined(["", heldBack(shape, frame, node)], " ");
  if (Number.isNaN(frontier)) return joined(["There is no frontier here.", why], "");
  const complete = `Complete up to ${eventTime(frontier)}`;
  const behind = frame.newest - frontier;
  if (over || !(behind > 0)) return `${complete}.`;
  return joined([`${complete}, ${duration(behind)} behind the newest item.`, why], "");
}

/** Follow the slowest input upstream. A sender that is behind its receiver is idle or has ended, and is left out. */
export function heldBack(shape: Shape, frame: Times, node: number): Words {
  const { nodes, edges } = shape;
  const time = (index: number) => (Number.isNaN(frame.frontiers[index]) ? -Infinity : frame.frontiers[index]);
  const { name, role, sets_time } = nodes[node];
  if (role === "source") return ["The source ", { node: name }, " holds it back: it may still send earlier items."];
  if (sets_time) return [{ node: name }, " holds it back: it sets the event time, and may still get earlier items."];
  const [slowest] = edges
    .flatMap(({ source, target }, edge) =>
      nodeOf(target) === name ? [{ edge, sender: nodes.findIndex((each) => each.name === nodeOf(source)) }] : [],
    )
    .filter(({ sender }) => time(sender) >= time(node))
    .sort((a, b) => time(a.sender) - time(b.sender) || 0);
  if (!slowest) return ["The inputs of ", { node: name }, " are idle."];
  const { edge, sender } = slowest;
  if (time(sender) > time(node)) {
    if (frame.queued[edge])
      return [{ node: name }, ` holds it back, with ${counted(frame.queued[edge], "item")} waiting for it.`];
    if (frame.held[sender])
      return [{ node: nodes[sender].name }, ` holds it back: it keeps ${counted(frame.held[sender], "item")}.`];
    if (nodes[sender].role !== "source")
      return [{ node: nodes[sender].name }, " holds it back: it has not passed its frontier on."];
  }
  return heldBack(shape, frame, sender);
}
