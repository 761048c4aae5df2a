// The button with which the incident of a hang sets the hanging calls aside.

import { h } from "../parts/dom.js";
import type { ConsoleIncident } from "../run/messages.js";
import type { Store } from "../run/store.js";
import { canRepair, offer, type RepairDialogs, repairButton } from "./dialogs.js";

const IN_THREADS =
  "A call in a thread cannot be stopped. It is abandoned and frees its slot, but it may still take effect, now or later.";

/** `dialogs` outlive the line of the incident, which goes when the hang is over. */
export function setAsideButton(store: Store, dialogs: RepairDialogs) {
  let shown: ConsoleIncident;
  const hang = () => {
    const nodes = [shown.node, ...shown.effects.map((each) => each.node)];
    return nodes.flatMap((name) => store.live.hangs?.filter(({ node }) => node === name) ?? []).at(0);
  };
  const element = repairButton("Set aside…", "set-aside", () => {
    const { node, has_error_edge, is_in_threads } = hang() ?? {};
    if (!node) return;
    if (!has_error_edge)
      return dialogs.explain(
        `The calls of ${node} cannot be set aside`,
        `Their items would be lost, because ${node}.error has no edge. Connect it to a sink, such as sw.DeadLetters("dead"), and start the run again.`,
      );
    const choose = () =>
      dialogs.send("set_aside", { node }, ({ report }) => dialogs.conclude("Set aside", report.message));
    dialogs.confirm(
      `Set the hanging calls of ${node} aside?`,
      [
        h("p", {}, `They end, and their items leave by ${node}.error. Younger calls go on.`),
        is_in_threads && h("p", { class: "sw-warning", "data-trouble": true }, IN_THREADS),
      ],
      { label: "Set aside", name: "set-aside-now", choose },
    );
  });
  const show = (incident: ConsoleIncident) => {
    shown = incident;
    offer(element, canRepair(store) && hang() !== undefined);
  };
  return { element, show };
}
