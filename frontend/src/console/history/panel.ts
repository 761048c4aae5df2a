// The tab History: incidents, edits and runs, above the charts. All events and the checkpoints are one click away.

import "./history.css";
import { h, type Part, setVisible } from "../parts/dom.js";
import { LISTS, type List, type Selection } from "../parts/selection.js";
import { switchOf } from "../parts/switch.js";
import type { Link } from "../run/link.js";
import { chartsPanel } from "./charts.js";
import { checkpointsPanel } from "./checkpoints.js";
import { eventsPanel } from "./events.js";
import { happeningList } from "./list.js";

export function historyPanel(link: Link, selection: Selection): Part & { tools: HTMLElement } {
  const { store } = link;
  const lists: Record<List, Part> = {
    "Incidents and edits": happeningList(link, selection),
    "All events": eventsPanel(store, selection),
    Checkpoints: checkpointsPanel(store, selection),
  };
  const applies = (list: List) => list !== "Checkpoints" || Boolean(store.live.kept);
  const shown = () => (applies(selection.list) ? selection.list : LISTS[0]);
  const choice = switchOf("What is listed", LISTS, shown, (list) => selection.set({ list }), applies);
  const charts = chartsPanel(store, selection);
  return {
    element: h("div", {}, ...LISTS.map((name) => lists[name].element), charts.element),
    tools: choice.element,
    update() {
      for (const name of LISTS) setVisible(lists[name].element, name === shown());
      for (const part of [choice, lists[shown()], charts]) part.update();
    },
    close: charts.close,
  };
}
