// The tab History: incidents, edits and runs, above the charts. All events and the checkpoints are one click away.

import { h, type Part } from "../parts/dom.js";
import type { Selection } from "../parts/selection.js";
import type { Link } from "../run/link.js";
import { chartsPanel } from "./charts.js";
import { checkpointsPanel } from "./checkpoints.js";
import { eventsPanel } from "./events.js";
import { runsPanel } from "./runs.js";

export function historyPanel({ store }: Link, selection: Selection): Part {
  const parts = [runsPanel, eventsPanel, checkpointsPanel, chartsPanel].map((make) => make(store, selection));
  return {
    element: h("div", {}, ...parts.map((part) => part.element)),
    update() {
      for (const part of parts) part.update();
    },
    close() {
      for (const part of parts) part.close?.();
    },
  };
}
