// Why items were refused, by kind of error: how often each comes now, and how often it has come in all.

import { h, type Part, setAttribute, setText, setVisible } from "../parts/dom.js";
import { about, clock, count, counted, inSpan } from "../parts/format.js";
import { joined, type Words, type Writer } from "../parts/names.js";
import { errorSpeed } from "../run/figures.js";
import { growth, lastOf, type Moment } from "../run/moments.js";
import { nodeOf } from "../run/port_names.js";
import { speedOf } from "../run/speed.js";
import type { Store } from "../run/store.js";
import type { Item } from "./items/columns.js";
import { ItemTable } from "./items/table.js";
import type { Subject } from "./subject.js";
import type { DrawerNews, Refusal, Want } from "./subscription.js";

/** A kind is over when it has not come for so many seconds, and for three of its longest gaps. */
export const QUIET = 10;
const RATE_SECONDS = 5;
const SAMPLES = 120;

type Sample = Moment & { count: number };

const indexOf = (store: Store, name: string) => store.topology.nodes.findIndex((each) => each.name === name);

export function refusedBy(store: Store, name: string): number {
  return store.last?.errors[indexOf(store, name)] ?? 0;
}

function rateOf(samples: Sample[]): number {
  const read = (moment: Moment) => (moment as Sample).count;
  const present = growth(lastOf(samples, RATE_SECONDS), read, false);
  return speedOf(samples, read, present, samples.at(-1)?.uptime ?? 0).rate;
}

/** Seconds from a kind's newest example, which is at most a second older than its newest error, to the moment. */
function quietOf(store: Store, { examples = [] }: Refusal): number {
  if (store.moment !== null && !store.keptRefusals) return NaN; // the example is of another time
  return (store.last?.wall ?? NaN) + store.idle() - examples[0]?.at;
}

function isPresent(store: Store, refusal: Refusal): boolean {
  const { examples = [] } = refusal;
  const gaps = examples.slice(1).map(({ at }, i) => examples[i].at - at);
  return !store.over && quietOf(store, refusal) < Math.max(QUIET, 3 * Math.max(...gaps));
}

export function fate(store: Store, name: string, port: "error" | "late", items: number): Words {
  const to = store.topology.edges
    .filter(({ source }) => source === `${name}.${port}`)
    .map(({ target }) => ({ node: nodeOf(target) }));
  if (!to.length) return `and its port ${port} is not connected.`;
  return [`and sent ${items === 1 ? "it" : "them"} to `, ...joined(to, ", "), "."];
}

/** Say where an error was raised. A kernel names the file of a cell by a long number. */
function placeText(place: string): string {
  return `at ${place}`.replace(/^at \d{6,10}\.py:/, "in a cell, line ");
}

function cardOf(store: Store, { node, kind, place }: Refusal, named: boolean, write: Writer) {
  const rate = h("strong", { "data-figure": "rate" });
  const number = h("span", { class: "sw-soft" });
  const error = h("p", { class: "sw-drawer-code" });
  const list = new ItemTable("Recent refused items");
  const trace = h("p", { class: "sw-drawer-code" });
  const items = h("details", {}, h("summary", {}, "Recent items"), list.element);
  const traceback = h("details", {}, h("summary", {}, "Traceback of the first"), trace);
  const where = h("span", { class: "sw-soft" });
  write(where, [...(named ? ["in ", { node }, " "] : []), place && placeText(place)]);
  const item = h("p", { class: "sw-drawer-code sw-drawer-example sw-soft" });
  const element = h(
    "li",
    {},
    h("div", { class: "sw-row" }, h("strong", {}, kind), where, rate, number),
    error,
    item,
    h("div", { class: "sw-drawer-folds" }, items, traceback),
  );
  const known: Refusal = { node, kind, place };
  const take = (news: Refusal) => {
    Object.assign(known, news);
    setText(number, `${count(known.count ?? 0)} in all`);
    setText(trace, known.traceback ?? "");
    setVisible(traceback, Boolean(known.traceback));
    const { examples = [] } = known;
    setVisible(items, examples.length > 0);
    if (items.open || traceback.open) return; // somebody reads
    setText(error, examples[0]?.error ?? "");
    setText(item, examples[0]?.item ?? "");
  };
  // The end of a traceback has the user's own code.
  traceback.addEventListener("toggle", () => {
    const panel = element.closest("[role=tabpanel]");
    if (!panel || !traceback.open) return;
    panel.scrollTop += Math.max(0, element.getBoundingClientRect().bottom - panel.getBoundingClientRect().bottom);
  });
  items.addEventListener("toggle", () => {
    const rows = (known.examples ?? []).map(
      ({ at, error, item }): Item => [
        `${error}\n${item}`,
        null,
        [
          ["refused at", clock(at), false],
          ["error", error, false],
          ["item", item, false],
        ],
      ],
    );
    list.show(rows);
  });
  // The frames count only all errors of a node together, so the count of a kind is noted while it is shown.
  const samples: Sample[] = [];
  const showRate = (comes: boolean, isAlone: boolean) => {
    const { last } = store;
    if (last && store.moment === null && last.uptime >= (samples.at(-1)?.uptime ?? -1) + 1) {
      samples.push({ ...last, count: known.count ?? 0 });
      samples.splice(0, samples.length - SAMPLES);
    }
    const whole = comes ? errorSpeed(store, "errors", [indexOf(store, node)]).rate : 0;
    const own = isAlone ? whole : store.moment === null && rateOf(samples);
    const quiet = quietOf(store, known);
    let said = quiet >= 0 && !store.over ? `last ${about(quiet)} ago` : "";
    if (comes && own) said = inSpan(own).join("/");
    else if (whole) said = `part of ${inSpan(whole).join("/")}`;
    setText(rate, said);
    setAttribute(element, "data-over", !comes);
  };
  return { element, known, take, showRate };
}

export function refusedPart(store: Store, { refusers }: Subject, want: Want, write: Writer): Part {
  const cards = new Map<string, ReturnType<typeof cardOf>>();
  const note = h("p", { class: "sw-drawer-note" });
  const list = h("ul", { class: "sw-drawer-kinds" });
  let missing = "";
  let kept: Refusal[] | null = null;
  const draw = () => {
    const all = [...cards.values()];
    const present = all.filter(({ known }) => isPresent(store, known));
    for (const card of all) {
      const others = present.filter((each) => each !== card && each.known.node === card.known.node);
      card.showRate(present.includes(card), others.length === 0);
    }
    // Cards keep their places while somebody reads them.
    const isRead = list.matches(":hover, :focus-within") && list.children.length === all.length;
    for (const [i, { element }] of isRead ? [] : [...new Set([...present, ...all])].entries()) {
      if (list.children[i] !== element) list.insertBefore(element, list.children[i] ?? null);
    }
    const sentences: Words[] = refusers.flatMap((name) => {
      const items = refusedBy(store, name);
      const refused = `refused ${counted(items, "item")} in all,`;
      return items ? [joined([{ node: name }, refused, fate(store, name, "error", items)], " ")] : [];
    });
    if (!cards.size && missing) sentences.push(missing);
    if (store.moment !== null && !kept) {
      const { rate } = errorSpeed(
        store,
        "errors",
        refusers.map((name) => indexOf(store, name)),
      );
      sentences.push(
        `${rate > 0 ? `The rate was ${inSpan(rate).join("/")}. ` : ""}The kinds are those of the present.`,
      );
    }
    write(note, joined(sentences, " "));
  };
  const onNews = (news: DrawerNews) => {
    missing = `The run does not say why${news.problem ? `: ${news.problem}` : ""}.`;
    for (const each of news.refusals ?? []) {
      const key = `${each.node} ${each.kind} ${each.place}`;
      if (!cards.has(key)) cards.set(key, cardOf(store, each, refusers.length > 2, write));
      cards.get(key)?.take(each);
    }
    draw();
  };
  const update = () => {
    if (kept !== store.keptRefusals) {
      kept = store.keptRefusals;
      cards.clear();
      list.replaceChildren();
      if (kept) onNews({ refusals: kept.filter((each) => refusers.includes(each.node)) });
    }
    if (!kept) want({ refusers }, onNews);
    draw();
  };
  return { element: h("div", {}, list, note), update };
}
