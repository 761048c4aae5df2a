// The first lines of the strip, which say whether the run is well, and the notice that says why there is no news.

import "./strip.css";
import { h, optionalLine, type Part, setAttribute, setText, setVisible } from "../parts/dom.js";
import { capital, counted, duration } from "../parts/format.js";
import { linkWriter, naming } from "../parts/names.js";
import type { Selection } from "../parts/selection.js";
import { icon } from "../parts/tones.js";
import { alarms } from "../run/findings.js";
import type { GraphNode, Summary } from "../run/messages.js";
import { nodesOfEdge } from "../run/port_names.js";
import { SILENT, type Store } from "../run/store.js";
import { failureOf } from "./failure.js";
import { holdWhileDragging } from "./steady.js";

const HOSTS: Record<string, string> = {
  loop: "on the kernel's loop",
  thread: "in its own thread",
  virtual: "in virtual time",
  cluster: "on several workers",
};

export function header(store: Store, buttons: Element, outcome: Element, selection: Selection): Part {
  const write = linkWriter(store, selection);
  const stateIcon = icon();
  const ready = h("span", {});
  const pill = h("span", { class: "sw-pill", role: "status", "aria-live": "polite" }, stateIcon, ready);
  const doing = h("span", { role: "status", "aria-live": "polite" });
  const rest = h("span", {});
  const facts = h("p", { class: "sw-facts" }, doing, rest);
  const reasons = h("p", { class: "sw-reasons", tabindex: 0, role: "status", "aria-live": "polite" });
  const waits = h("p", { class: "sw-waiting", hidden: true }); // not announced, because it changes with every frame
  const unordered = h("p", { class: "sw-disorder", tabindex: 0, hidden: true }); // likewise
  const rows = h("p", { class: "sw-costly-rows", tabindex: 0, hidden: true });
  const past = h("span", { class: "sw-past", hidden: true });
  const element = h(
    "div",
    { class: "sw-header" },
    h(
      "div",
      { class: "sw-title" },
      pill,
      h("h2", {}, store.topology.graph),
      past,
      facts,
      outcome, // here its length cannot move the buttons
    ),
    buttons,
    reasons,
    waits,
    unordered,
    rows,
  );
  const update = () => {
    holdWhileDragging(store, element);
    const { tone, word } = healthOf(store);
    setAttribute(pill, "data-tone", tone);
    stateIcon.setTone(tone);
    setText(ready, word);
    setText(doing, stateText(store));
    setText(rest, factsOf(store));
    setVisible(past, store.moment !== null);
    if (store.moment !== null && store.last) setText(past, `as at ${store.timeText(store.last.clock)}`);
    const { waiting, disorder = [], counts = [] } = store.summary;
    const shown = reasonsText(store);
    write(reasons, naming(sentence(shown, store.topology.nodes), troubledNodes(store.summary)));
    setAttribute(reasons, "data-tone", store.over || store.end ? tone : null);
    setVisible(reasons, shown !== "" && !isUnknown(store)); // the notice says why there is no news
    write(waits, waiting ? naming(`${capital(waiting.text)}.`, [waiting.node]) : "");
    setAttribute(waits, "data-tone", waiting?.drops && "short");
    setVisible(waits, Boolean(waiting) && !isUnknown(store));
    const unorderedNodes = counts.filter(({ field }) => field === "out_of_order").map(({ node }) => node);
    write(unordered, naming(disorder.join(" · "), unorderedNodes));
    setVisible(unordered, disorder.length > 0);
    const costly = store.summary.costly_rows ?? {};
    const sentences = Object.values(costly).map((text) => `${capital(text)}.`);
    write(rows, naming(sentences.join(" "), Object.keys(costly)));
    setVisible(rows, sentences.length > 0);
  };
  return { element, update };
}

/** The nodes that the reasons, the losses or the end may name. */
function troubledNodes({ reason_nodes = [], losses = [], failure }: Summary) {
  const losers = losses.flatMap(({ place }) => (place.includes(" -> ") ? nodesOfEdge(place) : place));
  return [...reason_nodes, ...losers, failure?.node];
}

function reasonsText(store: Store): string {
  const failure = failureOf(store);
  if (failure) return failure.losses; // the rest is in the panel below
  if (store.over) return store.summary.ending?.sentence ?? "";
  if (store.end) return `the run ${store.end.outcome}`;
  return reasonsOf(store).join("\n");
}

// Causes whose reason only repeats the state and its phase, which the header shows already.
const SHOWN_ABOVE = new Set(["state", "draining"]);

// Why the run is not ready, unless an incident says the same below, and the advice on its losses.
function reasonsOf(store: Store) {
  const { reasons, causes = [], losses = [], incidents = [] } = store.summary;
  const isSaid = (reason: string) => incidents.some(({ sentence }) => sentence.includes(reason));
  const advice = losses.map((loss) => loss.advice).filter(Boolean);
  return [...reasons.filter((reason, index) => !SHOWN_ABOVE.has(causes[index]) && !isSaid(reason)), ...advice];
}

// The text with a capital letter, unless it begins with the name of a node.
function sentence(text: string, nodes: GraphNode[]) {
  const [first] = text.split(/[ :]/, 1);
  return nodes.some(({ name }) => name === first) ? text : capital(text);
}

function healthOf(store: Store) {
  const {
    gone,
    over,
    summary: { state, ready, ending },
  } = store;
  if (store.end) return store.end;
  if (isUnknown(store)) return gone ? { tone: "ended", word: "Gone" } : { tone: "lost", word: "No news" };
  if (over) return ending ?? { tone: "ended", word: state };
  const { length } = alarms(store.summary);
  if (ready && length) return { tone: "warning", word: `Ready, ${counted(length, "incident")}` };
  if (ready) return { tone: "ok", word: "Ready" };
  if (store.summary.shards?.standby) return { tone: "ok", word: "Standby" };
  // Other states were asked for; only a run that should work can be in trouble.
  if (state === "running" && length) return { tone: "warning", word: "Not ready" };
  return { tone: state === "paused" ? "paused" : "busy-low", word: "Not ready" };
}

function stateText(store: Store) {
  const {
    over,
    summary: { state, drain },
  } = store;
  if (over) return "";
  if (isUnknown(store) || store.end) return `${state} when it was last heard of`;
  if (store.summary.shards?.standby) return "standing by";
  return state === "draining" && drain ? `draining: ${drain.phase}` : state;
}

function uptimeWord(store: Store): string {
  if (store.over) return "ran";
  if (store.gone || store.end) return "was up";
  return "up";
}

function factsOf(store: Store) {
  const before = stateText(store) ? " · " : "";
  const { url, host } = store.topology;
  const parts = [`${before}${uptimeWord(store)} ${duration(store.uptime())}`];
  const hostText = HOSTS[host] ?? host;
  // With a standby, the process that answers need not be the one at the address that was given.
  const coordinators = store.live.shards?.parts.filter((part) => part.url) ?? [];
  const answering = coordinators.length > 1 ? store.live.shards?.parts[0].url : null;
  if (!store.recorded) parts.push(url ? `at ${answering ?? url}` : hostText);
  if (store.config && store.moment === null) parts.push(`configuration version ${store.config.version}`);
  const { kept } = store.summary;
  if (kept?.problem) parts.push("last checkpoint failed");
  else if (kept?.last) parts.push(`checkpoint ${kept.last}`);
  else if (kept?.from) parts.push(`from checkpoint ${kept.from}`);
  return parts.join(" · ");
}

export function notice(store: Store): Part {
  return optionalLine({ class: "sw-notice", role: "status" }, () => whyNoNews(store));
}

function whyNoNews(store: Store): string {
  const silence = store.silence();
  const stale = store.stale();
  const { url, host } = store.topology;
  const last = "These are the last known numbers.";
  if (store.recorded) return "";
  if (store.gone) return "The kernel is gone. These are the last known numbers of the run.";
  if (silence > SILENT) {
    const continues = url || host === "thread";
    const place = url ? "process" : "thread";
    const meanwhile = continues ? `The run continues in its ${place}; these are its last known numbers.` : last;
    return `No news for ${duration(Math.floor(silence))}: the kernel is busy, a cell blocks it. ${meanwhile}`;
  }
  if (stale !== null) {
    const why = capital(store.live.reasons.join("; "));
    return `${why}. It was last heard of ${duration(Math.floor(stale))} ago; the numbers are from then.`;
  }
  return store.unreadable ? `The run cannot be read: ${store.unreadable}. ${last}` : "";
}

// Whether the present is shown and nobody knows it. Earlier moments are known even if the kernel is gone.
function isUnknown(store: Store): boolean {
  if (store.moment !== null || store.recorded) return false;
  if (store.unheard()) return true;
  return store.gone && !store.over;
}
