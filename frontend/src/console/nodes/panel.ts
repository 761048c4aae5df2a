// The tab Nodes: a row for each node, with the columns of the chosen mode.

import "./nodes.css";
import { type Cell, type Column, Table } from "../../shared/table.js";
import { linkCell } from "../parts/cells.js";
import { button, h, type Part, setAttribute, setText, setVisible } from "../parts/dom.js";
import { capital, counted } from "../parts/format.js";
import { linkWriter, naming, plain, portWords, type Words } from "../parts/names.js";
import type { Mode, Selection } from "../parts/selection.js";
import { nodeOf, portOf } from "../run/port_names.js";
import { speedText } from "../run/speed.js";
import type { Store } from "../run/store.js";
import { columnsOf } from "./columns.js";
import { nodeRows, type Row, rowsUnder } from "./rows.js";
import { bottleneckIn, heldBy } from "./sentences.js";
import { endText } from "./servers.js";

const SENTENCES: Partial<Record<Mode, (store: Store) => Words>> = { Backpressure: bottleneckIn, Progress: heldBy };

/** With `fixed`, it does not follow the switch. */
export function nodesPanel(store: Store, selection: Selection, fixed?: Mode): Part {
  const rows = nodeRows(store);
  const mode = () => fixed ?? selection.mode;
  const opened = new Set<number>();
  const open = (nodes: number[], isOpen: boolean) => {
    for (const node of nodes) opened[isOpen ? "add" : "delete"](node);
    update();
  };
  const openAll = button("", "open-rows", () => open([...rows.keys()], !opened.size));
  const note = h("p", { class: "sw-sentence" });
  const why = h("p", { class: "sw-split-note" });
  const write = linkWriter(store, selection);
  const names: Column<Row> = {
    title: "Node",
    least: 170,
    under: true,
    value: ({ name }) => name,
    text: ({ name, node }) => `${name} ${store.topology.nodes[node].kind}`,
    cell: () => nameCell(store, selection, opened, open),
  };
  const chosenBy = ({ kind, name }: Row) => ({ kind: kind === "server" ? "node" : kind, name }) as const;
  const table = new Table<Row>({
    label: fixed ?? "Nodes",
    columns: [names],
    note: h("div", { class: "sw-nodes-note" }, note, openAll),
    under: (row) => (opened.has(row.node) ? rowsUnder(store, row, mode()) : []),
    across({ kind, node, ports }) {
      if (kind === "server") return endText(store, node);
      if (kind !== "port" || mode() === "Throughput") return "";
      return `${store.over ? "" : `${speedText(store.speed(ports))} · `}${counted(store.total(ports), "item")} in all`;
    },
    onSelect: (row) => selection.toggle(chosenBy(row)),
    selected: ({ kind, name, node }) =>
      kind === "node" ? selection.has(node) : kind !== "server" && selection.is(kind, name),
  });
  let shown = "";
  const update = () => {
    const wanted = `${mode()} ${store.summary.state === "stopped"} ${Object.keys(store.summary.ends ?? {}).length}`;
    if (wanted !== shown) table.setColumns([names, ...columnsOf(store, mode())]);
    shown = wanted;
    table.update(rows);
    setText(openAll, opened.size ? "Close all" : "Open all");
    const said = SENTENCES[mode()]?.(store) ?? "";
    write(note, said);
    setAttribute(note, "title", plain(said) || null);
    const split = mode() === "Progress" && store.summary.split;
    write(why, split ? naming(`${capital(split.sentence)}.`, [split.source]) : "");
    setVisible(why, Boolean(split));
  };
  // Below the table, so that its rows stay where they are when the sentence changes.
  return { element: h("div", { class: "sw-nodes" }, table.element, why), update };
}

function nameCell(
  store: Store,
  selection: Selection,
  opened: Set<number>,
  open: (nodes: number[], isOpen: boolean) => void,
): Cell<Row> {
  const words = ({ kind, name, ports }: Row): Words => {
    if (kind === "node") return { node: name };
    if (kind === "server") return "outside";
    if (kind === "port") return store.ports[ports[0]].way === "in" ? `→ ${portOf(name)}` : `${portOf(name)} →`;
    const [source, target] = name.split(" -> ");
    const sender = portOf(source) === "out" ? [{ node: nodeOf(source) }] : portWords(source);
    return ["from ", ...sender, portOf(target) === "in" ? "" : ` → ${portOf(target)}`];
  };
  let node = 0;
  const onclick = (event: Event) => {
    event.stopPropagation(); // the row would choose its node
    open([node], !opened.has(node));
  };
  const opener = h("button", { type: "button", class: "sw-opener", tabindex: -1, onclick });
  const name = linkCell(store, selection, words)();
  const kind = h("span", { class: "sw-node-kind" });
  const update = (row: Row) => {
    node = row.node;
    name.update(row);
    setText(kind, row.kind === "node" ? store.topology.nodes[node].kind : "");
    setVisible(opener, row.kind === "node");
    setAttribute(opener, "aria-expanded", String(opened.has(node)));
    setAttribute(opener, "aria-label", `Details of ${row.name}`);
  };
  return { element: h("span", {}, opener, name.element, " ", kind), update };
}
