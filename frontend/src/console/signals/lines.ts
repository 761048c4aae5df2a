// A line in the strip for each finding, with a button that leads to its evidence.

import "./signals.css";
import { button, h, type Part, setStyle, setText } from "../dom.js";
import { findingText } from "../findings.js";
import type { Finding } from "../messages.js";
import { linkWriter, naming, type Writer } from "../names.js";
import type { Selection } from "../selection.js";
import type { Store } from "../store.js";
import { icon } from "../tones.js";

/** The tab is in the drawer of `node`, or without one below the graph. */
function evidenceOf({ cause, limit, node }: Finding): { label: string; tab: string; node?: string } {
  if (limit === "disk") return { label: "Show the checkpoints", tab: "Checkpoints" };
  if (node === null) return { label: "Show the charts", tab: "Charts" };
  if (cause === "old data" || cause === "falling behind") return { label: "Show the progress", tab: "Progress" };
  if (limit === "files") return { label: "Show its files", tab: "Splits", node };
  if (limit || cause === "growing state") return { label: "Show its state", tab: "State", node };
  if (cause === "broken rule") return { label: "Show its rules", tab: "Rules", node };
  return { label: "Show its input", tab: "Items", node };
}

export function findingLines(store: Store, selection: Selection, showTab: (name: string) => void): Part {
  const element = h("div", { class: "sw-findings", role: "group", "aria-label": "Findings" });
  const write = linkWriter(store, selection);
  const lines: ReturnType<typeof lineOf>[] = [];
  const follow = (finding: Finding) => {
    const { tab, node } = evidenceOf(finding);
    if (!node) showTab(tab);
    else if (store.topology.nodes.some(({ name }) => name === node))
      selection.select({ kind: "node", name: node, tab });
  };
  const update = () => {
    const root = element.closest<HTMLElement>(".sw-console");
    const isDragging = store.moment !== null && root?.querySelector(".sw-when input:active");
    setStyle(element, "height", isDragging ? `${element.offsetHeight}px` : ""); // or the slider would move
    const { findings = [] } = store.summary;
    while (lines.length < findings.length) lines.push(lineOf(element, write, follow));
    for (const line of lines.splice(findings.length)) {
      // Without a place for the focus, the next key would reach the notebook.
      if (line.element.matches(":focus-within")) root?.focus({ preventScroll: true });
      line.element.remove();
    }
    for (const [i, line] of lines.entries()) line.show(findings[i]);
  };
  return { element, update };
}

function lineOf(list: Element, write: Writer, follow: (finding: Finding) => void) {
  let shown: Finding;
  const said = h("p");
  const go = button("", "show-finding", () => follow(shown));
  const element = list.appendChild(h("div", { class: "sw-finding" }, icon("warning"), said, go));
  const show = (finding: Finding) => {
    shown = finding;
    write(said, naming(`${findingText(finding)}.`, [finding.node]));
    setText(go, evidenceOf(finding).label);
  };
  return { element, show };
}
