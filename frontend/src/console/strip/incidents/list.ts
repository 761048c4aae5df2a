// The incidents in the strip: the open ones, worst first, and in a fold those that have ended.

import "./incidents.css";
import { h, type Part, setStyle, setText, setVisible } from "../../parts/dom.js";
import { counted } from "../../parts/format.js";
import { linkWriter } from "../../parts/names.js";
import type { Selection } from "../../parts/selection.js";
import type { Link } from "../../run/link.js";
import type { Incident } from "../../run/messages.js";
import { type Evidence, incidentLine } from "./line.js";

type Line = ReturnType<typeof incidentLine>;

export function incidentList(link: Link, selection: Selection, showTab: (name: string) => void): Part {
  const { store } = link;
  const write = linkWriter(store, selection);
  const follow = ({ tab, node }: Evidence) => {
    if (!node) showTab(tab);
    else if (store.topology.nodes.some(({ name }) => name === node))
      selection.select({ kind: "node", name: node, tab });
  };
  const [open, ended] = [0, 1].map(() => lines(() => incidentLine(link, write, follow)));
  const title = h("summary");
  const fold = h("details", { class: "sw-incidents-ended", ontoggle: () => update() }, title, ended.element);
  const element = h("div", { class: "sw-incidents", role: "group", "aria-label": "Incidents" }, open.element, fold);
  const update = () => {
    const root = element.closest<HTMLElement>(".sw-console");
    const isDragging = store.moment !== null && root?.querySelector(".sw-when input:active");
    setStyle(element, "height", isDragging ? `${element.offsetHeight}px` : ""); // or the slider would move
    const hadFocus = element.contains(document.activeElement);
    const { incidents = [] } = store.summary;
    const then = store.moment === null ? Infinity : (store.last?.wall ?? 0);
    // One that has returned is open again before the kernel has sent the new list.
    const past = store.endedIncidents.filter(
      (each) => (each.ended ?? 0) <= then && !incidents.some(({ id }) => id === each.id),
    );
    open.show(incidents.filter(({ cause }) => cause !== "no news")); // the notice below the strip tells of that
    ended.show(fold.open ? past : []);
    setText(title, `${counted(past.length, "incident")} ended in the last day`);
    setVisible(fold, past.length > 0);
    // Without a place for the focus, the next key would reach the notebook.
    if (hadFocus && !element.querySelector(":focus:not([hidden], [hidden] *)") && document.hasFocus())
      root?.focus({ preventScroll: true });
  };
  return { element, update };
}

/** A line stays with its incident, so that a reason that is being typed never goes to another one. */
function lines(make: () => Line) {
  const element = h("div");
  let byId = new Map<string, Line>();
  const show = (incidents: Incident[]) => {
    const before = byId;
    byId = new Map(incidents.map(({ id }) => [id, before.get(id) ?? make()]));
    for (const [id, line] of before) if (!byId.has(id)) line.element.remove();
    for (const [i, line] of [...byId.values()].entries()) {
      line.show(incidents[i]);
      if (element.children[i] !== line.element) element.insertBefore(line.element, element.children[i] ?? null);
    }
  };
  return { element, show };
}
