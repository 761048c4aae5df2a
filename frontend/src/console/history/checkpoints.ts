// The list Checkpoints: the duration, size and result of the last ones, up to the moment that is shown.

import { barCell, type Column, Table } from "../../shared/table.js";
import { linkCell, pictured } from "../parts/cells.js";
import { h, type Part, setLongText } from "../parts/dom.js";
import { about, bytes, elapsed } from "../parts/format.js";
import { plain, type Words } from "../parts/names.js";
import type { Selection } from "../parts/selection.js";
import type { Checkpoint } from "../run/messages.js";
import type { Store } from "../run/store.js";

const hasFailed = ({ result }: Checkpoint) => result === "failed";

function checkpointsOf({ visit, earlierRun, checkpoints, moment, last }: Store): Checkpoint[] {
  const until = moment !== null && last ? last.wall : Infinity;
  return ((visit ?? earlierRun)?.checkpoints ?? checkpoints).filter(({ at }) => at <= until);
}

/** How many have failed since the last one that was committed. */
export function failedCheckpoints(store: Store): number {
  const all = checkpointsOf(store);
  const committed = all.findIndex((each) => !hasFailed(each));
  return committed < 0 ? all.length : committed;
}

export function checkpointsPanel(store: Store, selection: Selection): Part {
  const note = h("p", { class: "sw-sentence" });
  let rows: Checkpoint[] = [];
  const compared = (title: string, value: (row: Checkpoint) => number, format: (n: number) => string) => {
    const share = (row: Checkpoint) => value(row) / Math.max(...rows.map((each) => value(each) || 0));
    return {
      title,
      numeric: true,
      width: 120,
      value,
      cell: pictured<Checkpoint>((row) => format(value(row)), barCell(share)),
    };
  };
  const shard: Column<Checkpoint> = { title: "Shard", width: 60, value: (row) => row.shard };
  const table = new Table<Checkpoint>({
    label: "Checkpoints",
    note,
    empty: "No checkpoint is known up to this moment.",
    trouble: hasFailed,
    hasLinks: true,
    columns: [
      { title: "Time", width: 150, value: ({ at }) => at, text: ({ at }) => store.timeText(at) },
      ...(store.live.shards ? [shard] : []),
      { title: "Number", width: 70, value: ({ id }) => id },
      { title: "Result", width: 90, value: ({ result }) => result },
      compared("Duration", ({ seconds }) => seconds, elapsed),
      compared("Size", (row) => row.size_bytes ?? NaN, bytes),
      {
        title: "Largest node",
        value: (row) => row.largest_node && plain(largestOf(row)),
        cell: linkCell(store, selection, largestOf),
      },
    ],
  });
  const update = () => {
    rows = checkpointsOf(store);
    table.update(rows);
    setLongText(note, noteOn(store, rows));
  };
  return { element: table.element, update };
}

function largestOf({ largest_node: node, largest_bytes }: Checkpoint): Words {
  return node ? [{ node }, ` · ${bytes(largest_bytes ?? NaN)}`] : "–";
}

function noteOn(store: Store, rows: Checkpoint[]): string {
  const problem = store.summary.kept?.problem;
  if (problem) return `The last one failed: ${problem}`;
  const newest = rows.find((row) => !hasFailed(row));
  if (!newest || store.ended || store.moment !== null) return "";
  return `The last one was committed ${about(store.age(newest.at))} ago.`;
}
