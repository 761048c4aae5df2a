// The console of one run. A page has one link to the kernel, and one view for each cell that shows the run.
// Single widgets are further views on that link; see ../single/main.ts.

import "../shared/theme.css";
import "./console.css";
import { announce, keepReceiving, type Managed } from "../shared/comm.js";
import { offerDrawing } from "../shared/drawing.js";
import { drawerPanel } from "./drawer/drawer.js";
import { graphPanel } from "./graph/panel.js";
import { failedCheckpoints } from "./history/checkpoints.js";
import { historyPanel } from "./history/panel.js";
import { runsNotice } from "./history/runs.js";
import { modeSwitch } from "./nodes/modes.js";
import { nodesPanel } from "./nodes/panel.js";
import { h, type Part } from "./parts/dom.js";
import type { Selection } from "./parts/selection.js";
import { tabs } from "./parts/tabs.js";
import { Choice, type Page, showView } from "./parts/view.js";
import { waitingLine } from "./repair/waiting.js";
import { alarms } from "./run/findings.js";
import { Link, type Model } from "./run/link.js";
import { settingsPanel } from "./settings/panel.js";
import { shardsPanel } from "./shards/panel.js";
import { showSingle } from "./singles/singles.js";
import { adviceList } from "./strip/advice/list.js";
import { buttons } from "./strip/buttons.js";
import { failurePanel } from "./strip/failure.js";
import { header, notice } from "./strip/header.js";
import { incidentList } from "./strip/incidents/list.js";
import { tiles } from "./strip/tiles.js";
import { timelinePanel } from "./timeline/panel.js";

function page(link: Link, selection: Selection, redraw: () => void): Page {
  const { store } = link;
  const controls = buttons(link, store, () => below.show("Settings"));
  const timeline = timelinePanel(link);
  const head = header(store, controls.element, controls.outcome, selection);
  const news = notice(store);
  const failure = failurePanel(store, selection);
  const runs = runsNotice(link, selection);
  const figures = tiles(store, selection);
  const found = incidentList(link, selection, (place) => goTo(place));
  const letters = waitingLine(store, selection);
  const advice = adviceList(link, selection);
  const modes = modeSwitch(selection);
  const drawer = drawerPanel(link, store, selection);
  const below = tabs(
    [
      { name: "Graph", make: () => graphPanel(store, selection) },
      {
        name: "Nodes",
        make: () => nodesPanel(store, selection),
        troubles: () => alarms(store.summary).filter(({ cause }) => cause === "server away").length,
      },
      { name: "History", make: () => historyPanel(link, selection), troubles: () => failedCheckpoints(store) },
      { name: "Settings", make: () => settingsPanel(link, store, selection) },
      {
        name: "Shards",
        make: () => shardsPanel(store),
        applies: () => Boolean(store.live.shards),
        troubles: () => store.live.shards?.troubles.length ?? 0,
      },
    ],
    modes.element,
    redraw,
    selection,
  );
  const goTo = (place: string) => {
    selection.goTo(place);
    below.show(selection.tab);
  };
  const root = h(
    "div",
    { class: "sw-console", role: "region", tabindex: -1, "aria-label": `console of run ${store.topology.graph}` },
    h(
      "div",
      { class: "sw-strip" },
      head.element,
      figures.element,
      timeline.element,
      found.element,
      letters.element,
      advice.element,
    ),
    news.element,
    failure.element,
    runs.element,
    controls.place,
    h("div", { class: "sw-stage" }, below.element, drawer.element),
  );
  const parts: Part[] = [
    found,
    modes,
    below,
    drawer,
    head,
    controls,
    news,
    failure,
    runs,
    figures,
    letters,
    advice,
    timeline,
  ]; // those that measure the page come first
  return { root, parts };
}

function draw(link: Link, model: Model, el: HTMLElement): () => void {
  const { single } = el.dataset;
  const leave = single ? undefined : announce(model); // a single widget announces itself
  const show = () => (single ? showSingle(link, el, single) : showView(link, el, page, new Choice(link.store)));
  let close = show();
  const again = () => {
    close();
    close = show();
  };
  link.onNewGraph.add(again);
  return () => {
    link.onNewGraph.delete(again);
    close();
    leave?.();
  };
}

export default () => {
  let link: Link;
  return {
    initialize({ model }: { model: Model & Managed }) {
      keepReceiving(model); // done before the kernel can answer the link
      link = new Link(model);
      void offerDrawing(model, (el) => draw(link, model, el));
      return () => link.close();
    },
    render: ({ model, el }: { model: Model; el: HTMLElement }) => draw(link, model, el),
  };
};
