// The list All events, newest first. A click on an event shows all of its message.

import { Table } from "../../shared/table.js";
import { linkCell } from "../parts/cells.js";
import { h, type Part, setVisible } from "../parts/dom.js";
import { linkWriter, naming } from "../parts/names.js";
import type { Selection } from "../parts/selection.js";
import type { RunEvent } from "../run/messages.js";
import type { Store } from "../run/store.js";

const REFUSED = "node.item_refused";

function isTrouble(store: Store, { level, event, node }: RunEvent): boolean {
  return level !== "info" && !(event === REFUSED && store.isConnected(`${node}.error`));
}

export function eventsPanel(store: Store, selection: Selection): Part {
  const indexes = new Map<string | null, number>(store.topology.nodes.map(({ name }, i) => [name, i]));
  // Only the newest events about refused items are kept, but all refused items are counted.
  const timesOf = ({ event, node, times, earlier }: RunEvent) => {
    if (event !== REFUSED || earlier) return times;
    const index = indexes.get(node) ?? -1;
    return Math.max(times, store.last?.errors[index] || 0);
  };
  const whole = h("p", { class: "sw-message", role: "status", hidden: true });
  const write = linkWriter(store, selection);
  let chosen: RunEvent | null = null;
  const table = new Table<RunEvent>({
    label: "Events",
    empty: "Nothing has happened yet.",
    trouble: ({ level }) => level === "error",
    selected: (event) => event === chosen,
    onSelect: (event) => {
      chosen = event === chosen ? null : event;
      write(whole, [`${store.timeText(event.at)} ${event.event}: `, ...naming(messageOf(event), [event.node])]);
      setVisible(whole, chosen !== null);
      table.update();
    },
    columns: [
      { title: "Time", width: 150, value: ({ at }) => at, text: ({ at }) => store.timeText(at) },
      {
        title: "Level",
        width: 72,
        value: ({ level }) => level,
        trouble: (event) => event.level === "warning" && isTrouble(store, event),
      },
      { title: "Event", width: 150, value: ({ event }) => event },
      {
        title: "Node",
        width: 130,
        value: ({ node }) => node,
        cell: linkCell(store, selection, ({ node }) => (node ? { node } : "–")),
      },
      {
        title: "Times",
        hint: "how often it has happened; the newest is shown",
        numeric: true,
        width: 72,
        value: timesOf,
      },
      {
        title: "Message",
        value: messageOf,
        cell: linkCell(store, selection, (event) => naming(messageOf(event), [event.node])),
      },
    ],
  });
  return { element: h("div", { class: "sw-events" }, table.element, whole), update: () => table.update(store.events) };
}

function messageOf({ event, message, error, asked }: RunEvent): string {
  const text = event === REFUSED && error ? error : message;
  return asked ? `${text} · ${asked}` : text;
}
