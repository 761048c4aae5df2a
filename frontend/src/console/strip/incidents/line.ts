// One incident: what is wrong, since when, what follows from it, and the buttons to its evidence and to mute it.

import { button, h, setAttribute, setText, setVisible } from "../../parts/dom.js";
import { about, clock, dated } from "../../parts/format.js";
import { joined, naming, type Words, type Writer } from "../../parts/names.js";
import { icon } from "../../parts/tones.js";
import { sentenceOf } from "../../run/findings.js";
import type { Link } from "../../run/link.js";
import type { ConsoleIncident } from "../../run/messages.js";
import type { Store } from "../../run/store.js";
import { failureOf } from "../failure.js";
import { muteControl } from "./mute.js";

/** The tab is in the drawer of `node`, or without one it is a place of the console: a tab, a mode or a list. */
export interface Evidence {
  label: string;
  tab: string;
  node?: string;
}

/** By cause: what the button shows, and the tab of the root's drawer that has it. */
const IN_DRAWER: Record<string, [what: string, tab: string]> = {
  "refused items": ["the errors", "Refused"],
  "late items": ["the late items", "Late"],
  "broken rule": ["its rules", "Rules"],
  "growing state": ["its state", "State"],
  "near limit": ["its state", "State"],
  "quiet split": ["its splits", "Splits"],
};
/** By limit or cause: the mode of Nodes, or the list of History. */
const BELOW: Record<string, string> = {
  disk: "Checkpoints",
  log: "Backpressure",
  "old data": "Progress",
  "falling behind": "Progress",
  "growing lag": "Progress",
  "slow node": "Backpressure",
  "slow exchange": "Backpressure",
  "checkpoint fails": "Checkpoints",
  "slow checkpoint": "Checkpoints",
};

function evidenceOf({ cause, limit, node }: ConsoleIncident): Evidence {
  const below = BELOW[limit ?? ""] ?? BELOW[cause];
  if (below) return { label: `Show the ${below.toLowerCase()}`, tab: below };
  if (node === null) return { label: "Show the history", tab: "History" };
  const [what, tab] = limit === "files" ? ["its files", "Splits"] : (IN_DRAWER[cause] ?? ["its items", "Items"]);
  return { label: `Show ${what}`, tab, node };
}

/** A button that some incidents have. */
export interface Remedy {
  element: HTMLElement;
  show(incident: ConsoleIncident): void;
}

export function incidentLine(
  link: Link,
  write: Writer,
  follow: (evidence: Evidence) => void,
  toggle: () => void,
  remedies: Remedy[],
) {
  const { store } = link;
  let shown: ConsoleIncident;
  const [sign, said, facts] = [icon(), h("span"), h("span", { class: "sw-soft" })];
  const effects = h("p", { class: "sw-effects" });
  const more = h("button", { type: "button", class: "sw-incident-more", "data-do": "more-incidents", onclick: toggle });
  const go = button("", "show-incident", () => follow(evidenceOf(shown)));
  const mute = muteControl(link);
  const text = h("div", { class: "sw-incident-text" }, h("p", {}, said, " ", facts), effects);
  const element = h(
    "div",
    { class: "sw-incident" },
    sign,
    text,
    more,
    ...remedies.map((each) => each.element),
    go,
    mute.opener,
    mute.form,
  );
  /** `folded` is the label of the button that unfolds the list, which only the first line has. */
  const show = (incident: ConsoleIncident, isOpen: boolean, folded: string | null) => {
    shown = incident;
    const { tone, node } = incident;
    const isInPanel = tone === "failed" && failureOf(store); // the panel below has the item and the error
    setAttribute(element, "data-tone", tone);
    sign.setTone(tone);
    write(said, isInPanel ? "The run has failed." : naming(sentenceOf(incident), [node]));
    write(facts, factsOf(store, incident));
    const sentences = isOpen ? incident.effects.map((each) => naming(sentenceOf(each), [each.node])) : [];
    write(effects, joined(sentences, "\n"));
    setText(more, isOpen ? "Less" : (folded ?? ""));
    setAttribute(more, "aria-expanded", String(isOpen));
    setVisible(more, folded !== null);
    setText(go, evidenceOf(incident).label);
    setVisible(go, incident.ended === null && tone !== "failed");
    for (const each of [...remedies, mute]) each.show(incident);
  };
  return { element, show };
}

function factsOf(store: Store, { severity, node, began, ended, after, muted, runbook }: ConsoleIncident): Words {
  const today = dated(store.last?.wall ?? began).slice(0, 10);
  const time = (at: number) => (dated(at).startsWith(today) ? clock(at) : dated(at));
  const kind = severity === "change" ? "A change" : "Trouble";
  const span = ended === null ? `since ${time(began)}` : `from ${time(began)}, for ${about(ended - began)}`;
  const how = muted?.until ? `muted until ${time(muted.until)}` : "called normal";
  const facts: (Words | null)[] = [
    node === null ? `${kind} ${span}` : [`${kind} at `, { node }, ` ${span}`],
    after && `edit at ${time(after.at)}${after.by ? ` by ${after.by}` : ""}`,
    muted && `${how} by ${muted.by}${muted.reason && ` (${muted.reason})`}`,
    runbook ? `runbook: ${runbook}` : null,
  ];
  return joined(
    facts.filter((each) => each !== null),
    " · ",
  );
}
