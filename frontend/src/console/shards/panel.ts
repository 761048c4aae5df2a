// The tab Shards: the parts of the cluster with their links, and which worker runs each shard and how it is.
// And the numbers of one node on each shard.

import "./shards.css";
import { barCell, type Column, Table } from "../../shared/table.js";
import { h, type Part, setText, setVisible } from "../parts/dom.js";
import { bareTime, capital, duration } from "../parts/format.js";
import { icon } from "../parts/tones.js";
import type { ClusterPart, Shard } from "../run/messages.js";
import type { Store } from "../run/store.js";

const LATE = 10; // seconds without an answer after which the age stands out

const ROLES = { "Coordinators and servers": ["coordinator", "standby", "scheduler", "store"], Workers: ["worker"] };

type Row = Shard & { number: number };

const NUMBER: Column<Row> = { title: "Shard", width: 52, value: (row) => row.number };

function rowsOf(store: Store): Row[] {
  return [...store.shards]
    .map(([number, shard]) => ({ ...shard, number: Number(number) }))
    .sort((a, b) => a.number - b.number);
}

export function shardsPanel(store: Store): Part {
  const note = h("p", { class: "sw-sentence" });
  const troubles = troublesOf(store);
  const parts = partsOf(store);
  const age = (wall: number | null) => (wall === null || store.ended ? NaN : Math.round(store.age(wall)));
  const seconds = (value: (row: Row) => number) => ({
    numeric: true,
    width: 96,
    value,
    text: (row: Row) => duration(value(row)),
  });
  const isOld = ({ config }: Row) =>
    config !== null && [...store.shards.values()].some((other) => (other.config ?? 0) > config);
  const table = new Table<Row>({
    label: "Shards",
    note,
    trouble: ({ state }) => state === "missing" || state === "failed",
    columns: [
      NUMBER,
      { title: "State", width: 90, value: (row) => row.state },
      { title: "Worker", value: (row) => row.worker },
      {
        title: "Epoch",
        hint: "how often a worker has taken this shard over",
        numeric: true,
        width: 60,
        value: (row) => row.epoch,
      },
      {
        title: "Configuration",
        hint: "version of the configuration",
        numeric: true,
        width: 100,
        value: (row) => row.config,
        trouble: isOld,
      },
      {
        title: "Frontier",
        hint: "event time up to which this shard has seen everything",
        numeric: true,
        width: 150,
        value: (row) => row.frontier,
        text: (row) => bareTime(row.frontier ?? NaN),
      },
      { title: "Behind", hint: "behind the newest item of this shard", ...seconds((row) => row.lag ?? NaN) },
      { title: "Checkpoint", hint: "age of its newest checkpoint", ...seconds((row) => age(row.saved)) },
      {
        title: "Last answer",
        hint: "time since its worker last answered",
        ...seconds((row) => age(row.heard)),
        trouble: (row) => age(row.heard) > LATE,
      },
    ],
  });
  const update = () => {
    const when = store.moment === null ? "" : "Shards are shown as they are now. ";
    setText(note, `${when}${store.live.shards?.text ?? ""}.`);
    troubles.update();
    parts.update();
    setVisible(table.element, store.shards.size > 0); // a standby knows none
    table.update(rowsOf(store));
  };
  return { element: h("div", {}, troubles.element, parts.element, table.element), update };
}

/** What is wrong, and what to do about it. */
function troublesOf(store: Store): Part {
  const element = h("ul", { class: "sw-troubles", "aria-live": "polite" });
  let drawn = "";
  const update = () => {
    const troubles = store.live.shards?.troubles ?? [];
    if (drawn === troubles.join("\n")) return;
    drawn = troubles.join("\n");
    element.replaceChildren(...troubles.map((said) => h("li", {}, icon("short"), h("span", {}, `${capital(said)}.`))));
  };
  return { element, update };
}

/** A card for each part of the cluster. The workers have rows of their own. */
function partsOf(store: Store): Part {
  const element = h("div", {});
  let drawn = "";
  const update = () => {
    const parts = store.live.shards?.parts ?? [];
    if (drawn === JSON.stringify(parts)) return;
    drawn = JSON.stringify(parts);
    element.replaceChildren();
    for (const [label, roles] of Object.entries(ROLES)) {
      const cards = roles
        .flatMap((role) => parts.filter((part) => part.role === role))
        .map((part) => card(part, parts));
      if (cards.length) element.append(h("ul", { class: "sw-parts", "aria-label": label }, ...cards));
    }
  };
  return { element, update };
}

function card({ role, name, links, problem }: ClusterPart, all: ClusterPart[]): HTMLElement {
  const title = h("p", {}, h("strong", {}, capital(role)), ` ${name}`);
  const signs = links
    ? Object.entries(links).map(([server, works]) => linkSign(server, works))
    : [serverSign(role, problem, all)];
  const element = h("li", {}, title, h("p", { class: "sw-links" }, ...signs));
  element.toggleAttribute("data-broken", problem !== null);
  return element;
}

function linkSign(server: string, works: boolean | null): HTMLElement {
  if (works === null) return sign("lost", `${server} unknown`);
  return works ? sign("ok", server) : sign("failed", `no ${server}`);
}

function serverSign(server: string, problem: string | null, all: ClusterPart[]): HTMLElement {
  if (problem) return sign("failed", "not reached");
  const processes = all.filter((part) => part.links);
  const reaching = processes.filter((part) => part.links?.[server]).length;
  return reaching ? sign("ok", `reached by ${reaching} of ${processes.length}`) : sign("lost", "unknown");
}

function sign(tone: string, text: string): HTMLElement {
  return h("span", { "data-link": tone }, icon(tone), text);
}

/** The numbers of the chosen node on each shard; hidden while there are none. */
export function nodeShards(store: Store, selection: { readonly node: string | null }): Part {
  const numbers = (row: Row) => row[`node ${selection.node}`] ?? [];
  const items = (row: Row) => numbers(row)[0] || numbers(row)[1] || 0; // a source receives none
  const column = (title: string, i: number, width: number): Column<Row> => ({
    title,
    width,
    numeric: true,
    value: (row) => numbers(row)[i],
  });
  let most = 1;
  const table = new Table<Row>({
    label: "The chosen node on each shard",
    filter: false,
    visibleRows: 8,
    columns: [
      NUMBER,
      column("Received", 0, 80),
      column("Sent", 1, 80),
      {
        title: "Share",
        hint: "compared with the shard that has most items",
        width: 48,
        value: items,
        cell: barCell((row) => items(row) / most),
      },
      column("Errors", 2, 54),
      column("Late", 3, 54),
      column("Kept", 4, 54),
    ],
  });
  const element = h("div", { class: "sw-chosen", hidden: true }, table.element);
  const update = () => {
    const rows = rowsOf(store).filter((row) => numbers(row).length);
    most = Math.max(1, ...rows.map(items));
    setVisible(element, rows.length > 0);
    table.update(rows);
  };
  return { element, update };
}
