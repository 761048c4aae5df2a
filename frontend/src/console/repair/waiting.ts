// Where dead letters wait, as the frames tell it, and the line and button that lead to them.

import { h, type Part } from "../parts/dom.js";
import { counted } from "../parts/format.js";
import { joined, linkWriter, type Words } from "../parts/names.js";
import type { Selection } from "../parts/selection.js";
import { signal } from "../run/figures.js";
import type { ConsoleIncident, Topology } from "../run/messages.js";
import { nodeOf } from "../run/port_names.js";
import type { Store } from "../run/store.js";
import { offer, repairButton } from "./dialogs.js";

/** The name of the drawer's section. */
export const LETTERS = "Dead letters";

/** The DeadLetters nodes that get what a node refuses. For a DeadLetters, that is itself. */
export function keepersOf({ nodes, edges }: Pick<Topology, "nodes" | "edges">, node: string): string[] {
  const keepers = nodes.filter((each) => each.keeps_letters).map(({ name }) => name);
  if (!keepers.length || keepers.includes(node)) return keepers.filter((name) => name === node);
  const reached = new Set(edges.filter(({ source }) => source === `${node}.error`).map(({ target }) => nodeOf(target)));
  // What a later node refuses is a letter of that node.
  for (const each of reached)
    for (const { source, target } of edges)
      if (nodeOf(source) === each && source !== `${each}.error`) reached.add(nodeOf(target));
  return keepers.filter((name) => reached.has(name));
}

function lettersIn(store: Store, keeper: string): number {
  const index = store.topology.nodes.findIndex(({ name }) => name === keeper);
  return signal(store, "keys", index) || 0;
}

export function mayHaveLetters(store: Store, node: string): boolean {
  return keepersOf(store.topology, node).some((keeper) => lettersIn(store, keeper) > 0);
}

/** The button of an incident about refused items, while their letters wait. */
export function lettersButton(store: Store, selection: Selection) {
  let name = "";
  const element = repairButton(LETTERS, "show-letters", () => selection.select({ kind: "node", name, tab: LETTERS }));
  const show = (incident?: ConsoleIncident) => {
    name = incident?.cause === "refused items" ? (incident.node ?? "") : "";
    offer(element, name !== "" && mayHaveLetters(store, name));
  };
  return { element, show };
}

/** A line of the first screen. It outlasts the incident, because the results are incomplete while letters wait. */
export function waitingLine(store: Store, selection: Selection): Part {
  const write = linkWriter(store, selection);
  const keepers = store.topology.nodes.filter((each) => each.keeps_letters).map(({ name }) => name);
  const filled = () => keepers.filter((name) => lettersIn(store, name) > 0);
  const open = () => selection.select({ kind: "node", name: filled()[0] ?? keepers[0], tab: LETTERS });
  const said = h("p");
  const go = repairButton("Show them", "show-waiting", open);
  const element = h("div", { class: "sw-letters-wait", hidden: true }, said, go);
  const update = () => {
    const places = filled().map((node): Words => [`${counted(lettersIn(store, node), "dead letter")} in `, { node }]);
    offer(element, places.length > 0);
    write(said, ["Not in the results: ", ...joined(places, ", "), "."]);
  };
  return { element, update };
}
