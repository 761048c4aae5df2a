// The drawer below the drawing: the data of the chosen node, port or edge.

import "./drawer.css";
import { MOST_LINES, rateChart } from "../../shared/chart.js";
import { watchVisibility } from "../../shared/visibility.js";
import { endText } from "../nodes/servers.js";
import { button, h, type Part, setAttribute, setText, setVisible } from "../parts/dom.js";
import { count, counted } from "../parts/format.js";
import { joined, linkWriter, type Words, type Writer } from "../parts/names.js";
import type { Selection } from "../parts/selection.js";
import { tabs } from "../parts/tabs.js";
import { workOf } from "../parts/tones.js";
import { matchText, stateText } from "../run/figures.js";
import { editOf, findingsAt, isAlarming } from "../run/findings.js";
import type { Link } from "../run/link.js";
import { nodeOf } from "../run/port_names.js";
import { speedText } from "../run/speed.js";
import type { Store } from "../run/store.js";
import { nodeShards } from "../shards/panel.js";
import { breakpointTab } from "./breakpoint.js";
import { hotKeysTab } from "./data/keys.js";
import { dataTab } from "./data/tab.js";
import { frontierText } from "./frontier.js";
import { itemsTab, type Search } from "./items/tab.js";
import { hasLateItems, lateTab } from "./late.js";
import { latencyTab } from "./latency.js";
import { Place } from "./place.js";
import { profileTab } from "./profile.js";
import { refusedBy, refusedTab } from "./refused.js";
import { rulesTab } from "./rules.js";
import { nodeSettings } from "./settings.js";
import { splitsTab } from "./splits.js";
import { stateTab } from "./state.js";
import { type Subject, subjectOf } from "./subject.js";
import { Subscription, type Want } from "./subscription.js";

const OF_EARLIER_RUN = "Refused and Flow show the earlier run. The other tabs show the latest one.";

export function drawerPanel(link: Link, store: Store, selection: Selection): Required<Part> {
  const subscription = new Subscription(link);
  let shown = "";
  let seen = false;
  let sheet: Part | null = null;
  let opened: Selection["current"] = null;
  let opener: HTMLElement | null = null;
  let wanted: Parameters<Want> | [] = [];
  const want: Want = (...wish) => {
    wanted = wish;
  };
  const shut = () => {
    // Without a place for the focus, the next key would reach the notebook.
    const root = element.closest<HTMLElement>(".sw-console");
    root?.focus({ preventScroll: true });
    if (root?.contains(opener)) opener?.focus({ preventScroll: true });
    selection.select(null);
  };
  const onkeydown = ({ key, target }: KeyboardEvent) => {
    const clearsInput = target instanceof HTMLInputElement && target.value;
    if (key === "Escape" && !clearsInput) shut();
  };
  const element = h("div", {
    class: "sw-drawer",
    role: "group",
    tabindex: -1,
    "aria-label": "Drawer",
    hidden: true,
    onkeydown,
  });
  const place = new Place(element);
  const subscribe = () => (seen ? subscription.want(wanted[0], wanted[1]) : subscription.want());
  const update = () => {
    const { current } = selection;
    const chosen = current ? `${current.kind} ${current.name} ${store.live.started} ${store.earlierRun?.at}` : "";
    const asksForTab = current !== opened && current?.tab;
    if (chosen !== shown || asksForTab) {
      sheet?.close?.();
      shown = chosen;
      const opens = current !== null && current !== opened;
      opened = current;
      sheet = null;
      const focused = document.activeElement as HTMLElement | null;
      const isFromInside = element.contains(focused);
      if (isFromInside)
        element.focus({ preventScroll: true }); // the link that has the focus is about to go
      else opener = focused;
      sheet =
        current &&
        sheetOf(
          link,
          subjectOf(store.topology, current),
          { want, redraw: update, shut, selection, reader: subscription.view },
          current.tab,
        );
      element.replaceChildren(sheet?.element ?? "");
      setVisible(element, sheet !== null);
      // The row of a table that was chosen stays in view, although the drawer opens above it.
      const row = selection.isLink ? null : opener?.closest("tr");
      if (opens) place.open(row ?? element);
    }
    place.update();
    wanted = [];
    sheet?.update();
    subscribe();
  };
  const unwatch = watchVisibility(element, (isVisible) => {
    seen = isVisible;
    subscribe();
  });
  const close = () => {
    unwatch();
    place.close();
    sheet?.close?.();
    subscription.close();
  };
  return { element, update, close };
}

interface Controls {
  want: Want;
  redraw(): void;
  shut(): void;
  selection: Selection;
  /** The name by which the run knows this drawer. */
  reader: string;
}

function sheetOf(
  link: Link,
  subject: Subject,
  { want, redraw, shut, selection, reader }: Controls,
  first?: string,
): Part {
  const { store } = link;
  const write = linkWriter(store, selection);
  const node = store.topology.nodes[subject.node];
  const labels = subject.ports.length ? subject.ports : [subject.name];
  const ports = store.portsOfNode[subject.node].filter((port) => labels.includes(store.ports[port].label));
  const hasSplits = () => subject.kind === "node" && Boolean(store.live.in_splits?.includes(node.name));
  const open = (tab: string) => body.element.querySelector<HTMLElement>(`[data-tab=${tab}]`)?.click();
  let asked: Search | undefined;
  const takeSearch = () => {
    const search = asked;
    asked = undefined;
    return search;
  };
  const input = subject.ports.find((port) => node.ins.some((name) => port === `${node.name}.${name}`));
  const watch = input
    ? (text: string) => {
        asked = { port: input, text };
        open("Items");
      }
    : undefined;
  const settings = nodeSettings(link, node.name, () => open("Arguments"));
  const body = tabs(
    [
      { name: "Items", make: () => itemsTab(store, subject, want, redraw, takeSearch) },
      { name: "Data", make: () => dataTab(link, subject, reader) },
      { name: "Refused", make: () => refusedTab(store, subject, want, write) },
      { name: "Rules", make: () => rulesTab(node.name, want), applies: () => Boolean(node.has_rules) },
      {
        name: "Late",
        make: () => lateTab(link, node.name, selection),
        applies: () => hasLateItems(store, subject.node),
      },
      { name: "Latency", make: () => latencyTab(link, subject.node, selection), applies: () => node.role === "sink" },
      { name: "State", make: () => stateTab(link, node.name, watch), applies: () => node.role !== "source" },
      { name: "Hot keys", make: () => hotKeysTab(link, node.name, reader), applies: () => node.has_keys === true },
      { name: "Splits", make: () => splitsTab(store, node.name, want), applies: hasSplits },
      { name: "Flow", make: () => flowTab(store, subject, ports, write) },
      { name: "Profile", make: () => profileTab(link, node.name) },
      { name: "Arguments", make: () => settings },
      {
        name: "Breakpoint",
        make: () => breakpointTab(link, subject, want),
        applies: () => subject.ports.length > 0 && !store.ended,
      },
      { name: "By shard", make: () => nodeShards(store, { node: node.name }), applies: () => store.shards.size > 0 },
    ],
    h("span", { hidden: true }),
    redraw,
  );
  body.element.querySelector("[role=tablist]")?.setAttribute("aria-label", `Details of ${subject.name}`);
  for (const panel of body.element.querySelectorAll("[role=tabpanel]")) panel.setAttribute("tabindex", "0");
  const hasRefused = subject.refusalsFirst && subject.refusers.some((name) => refusedBy(store, name));
  const isLate = subject.kind === "node" && store.tooLate(subject.node) > 0;
  if (first === "Items" && watch)
    watch(""); // at its input, because nothing may come out
  else if (first) open(first);
  else if (hasRefused) open("Refused");
  else if (isLate) open("Late");
  else if (subject.kind === "node" && node.has_rules) open("Rules");
  else if (hasSplits()) open("Splits");
  const title = subject.name.replace(" -> ", " → ");
  const facts = h("p", { class: "sw-drawer-note", "data-note": "facts" });
  const heading = h("strong", { class: "sw-short", title });
  write(heading, subject.kind === "node" ? title : joined(subject.name.split(" -> ").map(portWords), " → "));
  const columns = h("p", { class: "sw-drawer-note", "data-note": "columns" });
  const outside = h("p", { class: "sw-drawer-note", "data-note": "server" });
  const found = h("p", { class: "sw-drawer-found" });
  const edited = h("p", { class: "sw-drawer-edited" });
  const head = h(
    "div",
    { class: "sw-drawer-head" },
    heading,
    h("span", { class: "sw-soft sw-short" }, subject.kind === "node" ? node.kind : subject.kind),
    button("Close", "close-drawer", shut),
    facts,
    subject.kind === "node" && settings.line,
    store.earlierRun ? h("p", { class: "sw-drawer-note" }, OF_EARLIER_RUN) : "",
    columns,
    outside,
    found,
    edited,
  );
  const update = () => {
    setText(facts, factsOf(store, subject, ports));
    const notes = store.live.columns ?? {};
    const note = subject.kind === "node" && Object.hasOwn(notes, node.name) ? notes[node.name] : "";
    setText(columns, note);
    setVisible(columns, note !== "");
    const end = subject.kind === "node" ? endText(store, subject.node) : "";
    setText(outside, end);
    setVisible(outside, end !== "");
    const sentences = subject.kind === "node" ? findingsAt(store.summary, node.name) : [];
    const edit = subject.kind === "node" ? editOf(store.summary, node.name) : "";
    setText(edited, edit);
    setVisible(edited, edit !== "");
    setText(found, sentences.join(" "));
    setAttribute(found, "data-tone", isAlarming(store.summary, node.name) && "warning");
    setVisible(found, sentences.length > 0);
    settings.update();
    body.update();
  };
  const close = () => {
    settings.close();
    body.close?.();
  };
  return { element: h("div", { class: "sw-drawer-sheet" }, head, body.element), update, close };
}

function portWords(port: string): Words {
  const node = nodeOf(port);
  return [{ node }, port.slice(node.length)];
}

function factsOf(store: Store, { kind, node, edge }: Subject, ports: number[]): string {
  const frame = store.last;
  if (!frame) return "";
  const state = store.node(node);
  const some = (n: number, what: string) => n > 0 && `${count(n)} ${what}`;
  const items = (way: string) =>
    ports
      .filter((port) => store.ports[port].way === way && !["error", "late"].includes(store.ports[port].name))
      .reduce((sum, port) => sum + frame.items[port], 0);
  const facts =
    kind === "node"
      ? [
          some(items("in"), "in"),
          some(items("out"), "out"),
          some(frame.errors[node], "refused"),
          some(frame.late[node], "late"),
          some(store.partlyLate(node), "partly late"),
          ...store
            .countsOf(node)
            .filter(({ field }) => field !== "partly_late")
            .map(({ text }) => text),
          some(frame.held[node], "held"),
          matchText(store, node),
          frame.signals.keys[node] > 0 && stateText(store, node),
          state.slots !== null && !store.over && workOf(state),
        ]
      : [counted(frame.items[ports[0]], "item"), !store.over && speedText(store.speed(ports.slice(0, 1)))];
  if (edge >= 0)
    facts.push(
      `${count(frame.queued[edge])} of ${count(store.capacity(edge))} queued`,
      some(frame.dropped[edge], "dropped"),
    );
  return facts.filter(Boolean).join(" · ") || "no items";
}

function flowTab(store: Store, { node }: Subject, ports: number[], write: Writer): Part {
  const frontier = h("p", { class: "sw-drawer-frontier" });
  const chart = rateChart(store, ports.slice(0, MOST_LINES));
  const more =
    ports.length > MOST_LINES && h("p", { class: "sw-drawer-note" }, `The chart has the first ${MOST_LINES} ports.`);
  const update = () => {
    if (store.last) write(frontier, frontierText(store.topology, store.last, node, store.over));
    chart.update();
  };
  return { element: h("div", {}, chart.element, more, frontier), update, close: () => chart.close() };
}
