// The tab Refused: why items were refused, by kind of error, since the run began.

import { h, type Part, setText, setVisible } from "../parts/dom.js";
import { clock, count, counted } from "../parts/format.js";
import { joined, type Words, type Writer } from "../parts/names.js";
import { nodeOf } from "../run/port_names.js";
import type { Store } from "../run/store.js";
import type { Item } from "./items/columns.js";
import { ItemTable } from "./items/table.js";
import type { Subject } from "./subject.js";
import type { DrawerNews, Refusal, Want } from "./subscription.js";

export function refusedBy(store: Store, name: string): number {
  return store.last?.errors[store.topology.nodes.findIndex((node) => node.name === name)] ?? 0;
}

function fate(store: Store, name: string, port: "error" | "late", items: number): Words {
  const to = store.topology.edges
    .filter(({ source }) => source === `${name}.${port}`)
    .map(({ target }) => ({ node: nodeOf(target) }));
  if (!to.length) return `and its port ${port} is not connected.`;
  return [`and sent ${items === 1 ? "it" : "them"} to `, ...joined(to, ", "), "."];
}

function lateSentences(store: Store, node: number): Words[] {
  const { name } = store.topology.nodes[node];
  const items = store.last?.late[node];
  return items
    ? [joined([{ node: name }, `got ${counted(items, "late item")},`, fate(store, name, "late", items)], " ")]
    : [];
}

/** Say where an error was raised. A kernel names the file of a cell by a long number. */
function placeText(place: string): string {
  return `at ${place}`.replace(/^at \d{6,10}\.py:/, "in a cell, line ");
}

function cardOf({ node, kind, place }: Refusal, named: boolean, write: Writer) {
  const number = h("strong");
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
    h("div", { class: "sw-row" }, number, h("strong", {}, kind), where),
    error,
    item,
    items,
    traceback,
  );
  const known: Refusal = { node, kind, place };
  const take = (news: Refusal) => {
    Object.assign(known, news);
    setText(number, `${count(known.count ?? 0)} ×`);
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
  return { element, known, take };
}

export function refusedTab(store: Store, { refusers, node }: Subject, want: Want, write: Writer): Part {
  const cards = new Map<string, ReturnType<typeof cardOf>>();
  const note = h("p");
  const list = h("ul", { class: "sw-drawer-kinds" });
  let missing = "";
  const say = () => {
    const sentences: Words[] = refusers.flatMap((name) => {
      const own = [...cards.values()].filter(({ known }) => known.node === name);
      const items = own.reduce((sum, { known }) => sum + (known.count ?? 0), 0) || refusedBy(store, name);
      return items
        ? [joined([{ node: name }, `refused ${counted(items, "item")},`, fate(store, name, "error", items)], " ")]
        : [];
    });
    if (sentences.length && !cards.size && missing) sentences.push(missing);
    sentences.push(...lateSentences(store, node));
    write(note, sentences.length ? joined(sentences, " ") : "No item was refused here.");
  };
  const onNews = (news: DrawerNews) => {
    missing = `The run does not say why${news.problem ? `: ${news.problem}` : ""}.`;
    for (const each of news.refusals ?? []) {
      const key = `${each.node} ${each.kind} ${each.place}`;
      const card = cards.get(key) ?? cardOf(each, refusers.length > 2, write);
      if (!cards.has(key)) list.append(card.element); // cards keep their places while somebody reads them
      cards.set(key, card);
      card.take(each);
    }
    say();
  };
  const update = () => {
    const { earlierRun } = store;
    if (earlierRun) onNews({ refusals: earlierRun.refusals.filter((each) => refusers.includes(each.node)) });
    else want({ refusers }, onNews);
    say();
  };
  return { element: h("div", {}, note, list), update };
}
