// Incidents, edits and runs in one list, newest first. A click on a row moves the whole console to that moment.

import { selectionAt } from "../../shared/shadow.js";
import { h, type Part, setAttribute, setText, setVisible } from "../parts/dom.js";
import { counted } from "../parts/format.js";
import { joined, linkWriter, naming, type Words } from "../parts/names.js";
import type { Selection } from "../parts/selection.js";
import { goingBack } from "../repair/back.js";
import { lettersButton } from "../repair/waiting.js";
import { type Happening, happeningsOf } from "../run/happenings.js";
import type { Link } from "../run/link.js";
import type { Store } from "../run/store.js";

const SIGNS = { incident: "!", edit: "▼", action: "◆", savepoint: "⚑", start: "▶", end: "■" };

export function happeningList(link: Link, selection: Selection): Part {
  const { store, travel } = link;
  const back = goingBack(link);
  const write = linkWriter(store, selection);
  const element = h("ol", { class: "sw-happenings", "aria-label": "Incidents and edits" });
  let chosen = "";
  const makeRow = () => {
    let shown: Happening;
    const time = h("button", { type: "button", "data-do": "visit", title: "Show the console as it was then" });
    const [label, sentence, facts] = [h("span"), h("span"), h("span", { class: "sw-soft" })];
    const onclick = ({ target }: MouseEvent) => {
      if ((target as Element).closest(".sw-node-link, .sw-button") || !selectionAt(target as Element)?.isCollapsed)
        return;
      chosen = shown.key;
      travel.toHappening(shown);
    };
    const [letters, way] = [lettersButton(store, selection), back.button()];
    const row = h("li", { onclick }, time, label, h("p", {}, sentence, facts), letters.element, way.element);
    const showButtons = () => {
      letters.show(shown.incident);
      way.show(shown.place);
    };
    const show = (happening: Happening) => {
      shown = happening;
      const { kind, tone, key } = happening;
      setAttribute(row, "data-kind", kind);
      setAttribute(row, "data-tone", tone);
      setAttribute(row, "aria-current", key === chosen && "true");
      setText(time, store.timeText(happening.at));
      setAttribute(label, "data-sign", tone === "change" ? "●" : SIGNS[kind]);
      setText(label, happening.label);
      write(sentence, naming(happening.sentence, [happening.node]));
      write(facts, factsOf(store, happening));
      setVisible(facts, kind === "incident");
    };
    return { row, show, showButtons };
  };
  let rows = new Map<string, ReturnType<typeof makeRow>>();
  let drawn: unknown[] = [];
  const drawRows = () => {
    const all = happeningsOf(store);
    if (store.moment === null && !travel.isWaiting) chosen = "";
    if (drawn[0] === all && drawn[1] === chosen) return;
    drawn = [all, chosen];
    const before = rows;
    rows = new Map(all.map(({ key }) => [key, before.get(key) ?? makeRow()]));
    for (const [key, { row }] of before) if (!rows.has(key)) row.remove();
    for (const [i, { row, show }] of [...rows.values()].entries()) {
      show(all[i]);
      if (element.children[i] !== row) element.insertBefore(row, element.children[i] ?? null);
    }
  };
  const update = () => {
    back.update();
    drawRows();
    for (const { showButtons } of rows.values()) showButtons();
  };
  return { element: h("div", {}, back.element, element), update };
}

function factsOf(store: Store, { incident }: Happening): Words {
  if (!incident) return "";
  const { node, severity, after, muted, effects, runbook } = incident;
  const kind = severity === "change" ? "A change" : "Trouble";
  const reached = [...new Set(effects.flatMap((each) => (each.node && each.node !== node ? each.node : [])))];
  const facts: (Words | false | null)[] = [
    node === null ? kind : [`${kind} that began at `, { node }],
    reached.length > 0 && `it reached ${reached.length > 3 ? counted(reached.length, "node") : reached.join(", ")}`,
    after ? `edit at ${store.timeText(after.at)}${after.by ? ` by ${after.by}` : ""}` : "no edit shortly before",
    muted && `${muted.until ? "muted" : "called normal"} by ${muted.by}${muted.reason && ` (${muted.reason})`}`,
    runbook ? `runbook: ${runbook}` : null,
  ];
  return joined(
    facts.filter((each) => each !== null && each !== false),
    " · ",
  );
}
