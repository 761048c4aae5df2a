// The incidents in the strip: the worst in two lines, which unfold into all open ones with their effects.

import "./incidents.css";
import { focusedElement } from "../../../shared/shadow.js";
import { h, type Part, setAttribute } from "../../parts/dom.js";
import { counted } from "../../parts/format.js";
import { linkWriter } from "../../parts/names.js";
import type { Selection } from "../../parts/selection.js";
import { RepairDialogs } from "../../repair/dialogs.js";
import { setAsideButton } from "../../repair/set_aside.js";
import { lettersButton } from "../../repair/waiting.js";
import type { Link } from "../../run/link.js";
import type { ConsoleIncident } from "../../run/messages.js";
import { failureOf } from "../failure.js";
import { type Evidence, incidentLine } from "./line.js";

type Line = ReturnType<typeof incidentLine>;

export function incidentList(link: Link, selection: Selection, showPlace: (name: string) => void): Part {
  const { store } = link;
  const write = linkWriter(store, selection);
  const follow = ({ tab, node }: Evidence) => {
    if (!node) showPlace(tab);
    else if (store.topology.nodes.some(({ name }) => name === node))
      selection.select({ kind: "node", name: node, tab });
  };
  const element = h("div", { class: "sw-incidents", role: "group", "aria-label": "Incidents" });
  const dialogs = new RepairDialogs(link);
  const makeLine = () =>
    incidentLine(link, write, follow, toggle, [setAsideButton(store, dialogs), lettersButton(store, selection)]);
  // A line stays with its incident, so that a reason that is being typed never goes to another one.
  let lines = new Map<string, Line>();
  let isOpen = false;
  const toggle = () => {
    isOpen = !isOpen;
    update();
  };
  const update = () => {
    const focused = focusedElement();
    const hadFocus = element.contains(focused);
    // The notice tells of missing news, and the header of a failure that has no panel.
    const isEndTold = store.summary.ending?.sentence && !failureOf(store);
    const all = (store.summary.incidents ?? []).filter(
      ({ cause, tone }) => cause !== "no news" && !(tone === "failed" && isEndTold),
    );
    if (!all.length) isOpen = false;
    const shown = all.filter(({ id }, i) => isOpen || i === 0 || lines.get(id)?.element.contains(focused));
    const before = lines;
    lines = new Map(shown.map(({ id }) => [id, before.get(id) ?? makeLine()]));
    for (const [id, line] of before) if (!lines.has(id)) line.element.remove();
    for (const [i, line] of [...lines.values()].entries()) {
      line.show(
        shown[i],
        isOpen,
        i
          ? null
          : foldedText(
              shown[0],
              all.filter((each) => !shown.includes(each)),
            ),
      );
      if (element.children[i] !== line.element) element.insertBefore(line.element, element.children[i] ?? null);
    }
    setAttribute(element, "data-open", isOpen);
    dialogs.update();
    // Without a place for the focus, the next key would reach the notebook.
    if (hadFocus && !element.querySelector(":focus:not([hidden], [hidden] *)") && document.hasFocus())
      element.closest<HTMLElement>(".sw-console")?.focus({ preventScroll: true });
  };
  return { element: h("div", {}, element, dialogs.place), update };
}

function foldedText({ effects }: ConsoleIncident, others: ConsoleIncident[]): string {
  // The pill does not count changes, so they are named apart.
  const changes = others.filter(({ tone }) => tone === "change").length;
  const parts = [others.length > changes && `${others.length - changes} more`, changes && counted(changes, "change")];
  if (others.length) return `and ${parts.filter(Boolean).join(", ")}`;
  return effects.length ? counted(effects.length, "effect") : "Details";
}
