// Which parts of the console each single widget shows. The names are those of `_shows` in jupyter/widgets/kinds.py.

import "./singles.css";
import { drawerPanel } from "../drawer/drawer.js";
import { graphPanel } from "../graph/panel.js";
import { modeSwitch } from "../nodes/modes.js";
import { nodesPanel } from "../nodes/panel.js";
import { button, h, optionalLine, type Part, setVisible } from "../parts/dom.js";
import type { Selection } from "../parts/selection.js";
import { Choice, showView } from "../parts/view.js";
import type { Link } from "../run/link.js";
import type { Store } from "../run/store.js";
import { settingsPanel } from "../settings/panel.js";
import { buttons } from "../strip/buttons.js";
import { failurePanel } from "../strip/failure.js";
import { header, notice } from "../strip/header.js";
import { incidentList } from "../strip/incidents/list.js";
import { bottleneckTile, frontierTile, throughputTile } from "../strip/tiles.js";

type Make = (store: Store, selection: Selection, link: Link) => Part[];

const SINGLES: Record<string, Make> = {
  Readiness: (store, selection, link) => [
    inside(
      "sw-strip",
      header(store, h("span", { hidden: true }), h("span", { hidden: true }), selection),
      incidentList(link, selection, () => {}), // it has no tabs and changes nothing, so the style hides the buttons
    ),
    notice(store),
    failurePanel(store, selection),
  ],
  Throughput: (store) => [large(throughputTile(store))],
  Backpressure: (store, selection) => [large(bottleneckTile(store, selection))],
  "Backpressure table": (store, selection) => [
    large(bottleneckTile(store, selection)),
    sheet(nodesPanel(store, selection, "Backpressure")),
  ],
  Frontier: (store, selection) => [large(frontierTile(store, selection))],
  "Frontier table": (store, selection) => [
    large(frontierTile(store, selection)),
    sheet(nodesPanel(store, selection, "Progress")),
  ],
  Nodes: (store, selection) => [inside("sw-tabrow", modeSwitch(selection)), sheet(nodesPanel(store, selection))],
  Diagram: (store, selection, link) => {
    const graph = graphPanel(store, selection);
    const row = inside("sw-tabrow", modeSwitch(selection));
    row.element.append(graph.tools);
    return [row, inside("sw-stage", graph, drawerPanel(link, store, selection))];
  },
  Settings: (store, selection, link) => [sheet(settingsPanel(link, store, selection))],
  Controls: controls,
};

/** The single widgets of a run share a selection, so a click in one shows the node in another. */
const choices = new WeakMap<Store, Choice>();

/** Show the single widget of this name in `el`. The result removes it. */
export function showSingle(link: Link, el: HTMLElement, name: string): () => void {
  const { store } = link;
  const shared = choices.get(store);
  const choice = shared?.listeners.size ? shared : new Choice(store); // a cell that runs again begins afresh
  choices.set(store, choice);
  const page = () => {
    const parts = SINGLES[name](store, choice.selection, link);
    if (name !== "Readiness") parts.push(caveat(store)); // that one says it at length
    const label = `${name} of run ${store.topology.graph}`;
    const attributes = { class: "sw-console sw-single", role: "group", tabindex: -1, "aria-label": label };
    return { root: h("div", attributes, ...parts.map((part) => part.element)), parts };
  };
  return showView(link, el, page, choice);
}

function inside(kind: string, ...parts: Part[]): Part {
  return {
    element: h("div", { class: kind }, ...parts.map((part) => part.element)),
    update() {
      for (const part of parts) part.update();
    },
    close() {
      for (const part of parts) part.close?.();
    },
  };
}

function large(tile: Part): Part {
  return inside("sw-single-figure", tile);
}

function sheet(panel: Part): Part {
  return inside("sw-single-sheet", panel);
}

/** The buttons with their dialogs. Without a file, Reload leads to the settings, which then open below them. */
function controls(store: Store, selection: Selection, link: Link): Part[] {
  const settings = settingsPanel(link, store, selection);
  const close = button("Close the settings", "close-settings", () => {
    below.parentElement?.focus({ preventScroll: true }); // or the next key would reach the notebook
    setVisible(below, false);
  });
  const below = h("div", { class: "sw-single-sheet", hidden: true }, settings.element, close);
  const row = buttons(link, store, () => {
    setVisible(below, true);
    settings.update();
  });
  const name = h("strong", { class: "sw-short" }, store.topology.graph); // so that nobody drains the wrong run
  const top = h("div", { class: "sw-single-controls" }, name, row.outcome, row.element);
  return [
    { ...row, element: h("div", {}, top, row.place) },
    { ...settings, element: below, update: () => below.hidden || settings.update() },
  ];
}

/** A line that says when a widget does not show a working run as it is now. In the console, the header does that. */
function caveat(store: Store): Part {
  return optionalLine({ class: "sw-single-caveat" }, () => caveatText(store));
}

function caveatText(store: Store): string {
  if (store.moment !== null && store.last) return `As at ${store.timeText(store.last.clock)}`;
  if (store.recorded) return "From a record";
  if (store.over) return store.summary.ending?.word ?? "Ended";
  if (store.gone) return "The kernel is gone; last known state";
  if (store.unheard()) return "No news; last known state";
  return store.summary.shards?.standby ? "Standby; another process does the work" : "";
}
