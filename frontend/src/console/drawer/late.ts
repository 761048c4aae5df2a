// The section Late: how late items come, and which lag would keep them. status/lateness/answer.py describes the answer.

import { selectionAt } from "../../shared/shadow.js";
import type { Lateness, LateRow } from "../run/generated_answers.js";
import "./late.css";
import { h, type Part, setStyle, setVisible } from "../parts/dom.js";
import { count, counted } from "../parts/format.js";
import { joined, linkWriter, naming } from "../parts/names.js";
import type { Selection } from "../parts/selection.js";
import type { Link } from "../run/link.js";
import type { AdviceRow } from "../run/messages.js";
import { nodeOf } from "../run/port_names.js";
import type { Store } from "../run/store.js";
import { adviceList } from "../strip/advice/list.js";
import { asking, type Reply } from "./asking.js";
import { ItemTable } from "./items/table.js";
import { fate } from "./refused.js";

const HEADS = ["Late by under", "Items", "Lag", "Would keep"];

/** Whether a node has late items, receives those of another, or makes the watermark of one that has some. */
export function hasLateItems(store: Store, node: number): boolean {
  const { nodes, edges } = store.topology;
  const late = new Set(nodes.filter((_, index) => store.tooLate(index)).map(({ name }) => name));
  if (!late.size) return false;
  const { name, role, sets_time } = nodes[node];
  const makesTimes = role === "source" || sets_time;
  const setters = new Set(nodes.filter((each) => each.sets_time).map((each) => each.name));
  const reached = new Set([name]);
  for (const each of reached) {
    for (const { source, target } of edges) {
      if (makesTimes && nodeOf(source) === each && !setters.has(nodeOf(target))) reached.add(nodeOf(target));
    }
  }
  const senders = edges.filter(({ source, target }) => source.endsWith(".late") && nodeOf(target) === name);
  return [...reached, ...senders.map(({ source }) => nodeOf(source))].some((each) => late.has(each));
}

function rowOf({ late_by, items, lag, keeps, is_advised }: LateRow, most: number): HTMLElement {
  const bar = h("span", { class: "sw-late-bar" });
  setStyle(bar, "width", `${(100 * items) / most}%`);
  return h(
    "tr",
    { "data-advised": is_advised },
    h("td", {}, late_by),
    h("td", {}, h("div", {}, h("span", {}, count(items)), h("span", {}, bar))),
    h("td", {}, lag),
    h("td", {}, keeps),
    h("td", {}, is_advised && "advised"),
  );
}

export function latePart(link: Link, index: number, selection: Selection): Part {
  const node = link.store.topology.nodes[index].name;
  const total = h("p", { class: "sw-drawer-note" });
  const write = linkWriter(link.store, selection);
  const sentence = h("p");
  write(sentence, "Asking the run…");
  const body = h("tbody");
  const heads = h("tr", {}, ...HEADS.map((head) => h("th", { scope: "col" }, head)), h("td"));
  const table = h("table", { "aria-label": "How late items came", hidden: true }, h("thead", {}, heads), body);
  const list = new ItemTable("Some late items");
  const samples = h("div", { hidden: true }, h("p", { class: "sw-drawer-note" }, "Some late items"), list.element);
  const concernsNode = (row: AdviceRow) => row.node === node || Object.hasOwn(row.tuning, node);
  const isOwn = (row: AdviceRow) => row.cause === "late" && concernsNode(row);
  const advice = adviceList(link, selection, isOwn);
  const element = h("div", { class: "sw-late" }, sentence, total, advice.element, table, samples);
  const onReply = ({ found, reason }: Reply<Lateness>) => {
    const selection = selectionAt(element);
    if (selection?.isCollapsed === false && element.contains(selection.anchorNode)) return; // somebody copies
    write(
      sentence,
      found
        ? naming(`${found.sentence.replaceAll(" %", "\u00a0%")}.`, [found.node, ...Object.keys(found.lags)])
        : `No answer: ${reason}`,
    );
    const { rows = [], samples: items = [] } = found ?? {};
    const most = Math.max(...rows.map((row) => row.items));
    body.replaceChildren(...rows.map((row) => rowOf(row, most)));
    if (!list.isRead) list.show(items.map(({ item, time }) => [item, time, [["item", item, false]]]));
    setVisible(table, rows.length > 0);
    setVisible(samples, items.length > 0);
  };
  const ask = asking(link, "lateness", element, onReply);
  const update = () => {
    ask({ node });
    const items = link.store.last?.late[index] ?? 0;
    const got = `${node} got ${counted(items, "late item")} in all,`;
    write(total, items ? joined([got, fate(link.store, node, "late", items)], " ") : "");
    advice.update();
  };
  return { element, update, close: advice.close };
}
