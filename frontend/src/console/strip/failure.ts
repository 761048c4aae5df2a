// The panel of a failed run: the item, the error, the user's own line, what is kept, and the ways on.

import "./failure.css";
import { copyable } from "../parts/copyable.js";
import { type Child, h, type Part, setText, setVisible } from "../parts/dom.js";
import { linkWriter, naming } from "../parts/names.js";
import type { Selection } from "../parts/selection.js";
import type { FailureHelp } from "../run/messages.js";
import type { Store } from "../run/store.js";

/** The failure to show. An earlier run has none, because its ways on no longer apply. */
export function failureOf({ summary, earlierRun }: Store): FailureHelp | null {
  return earlierRun ? null : (summary.failure ?? null);
}

export function failurePanel(store: Store, selection: Selection): Part {
  // It is always in the page, because screen readers announce only changes of what they know.
  const announced = h("p", { class: "sw-aside", role: "status" });
  const panel = h("section", { class: "sw-failure", "aria-label": "Failure", hidden: true });
  const write = linkWriter(store, selection);
  const title = h("h3");
  let drawn = "null";
  const update = () => {
    const failure = failureOf(store);
    const next = JSON.stringify(failure);
    if (next === drawn) return; // new elements would lose the focus and the selected text
    drawn = next;
    setVisible(panel, failure !== null);
    setText(announced, failure ? `${headline(failure)}: ${failure.error}` : "");
    write(title, failure ? naming(headline(failure), [failure.node]) : "");
    panel.replaceChildren(...(failure ? [title, facts(failure), ...ways(failure)] : []));
  };
  return { element: h("div", {}, announced, panel), update };
}

function headline({ node, item }: FailureHelp): string {
  if (!node) return "The run failed";
  return item === null ? `${node} failed` : `${node} failed on an item`;
}

function facts({ item, error, lines, kept }: FailureHelp): HTMLElement {
  const row = (name: string, ...content: Child[]) => [
    h("dt", {}, name),
    h("dd", { "data-fact": name.toLowerCase() }, ...content),
  ];
  const places = lines.map((line) =>
    h(
      "div",
      { class: "sw-failure-line" },
      h("code", {}, line.code),
      h("span", { class: "sw-soft" }, `${line.source}, line ${line.number}, in ${line.function}`),
    ),
  );
  return h(
    "dl",
    {},
    ...row("Error", h("code", {}, error)),
    ...(item === null ? [] : row("Item", h("code", {}, item))),
    ...(places.length ? row("Code", ...places) : []),
    ...(kept ? row("State", kept) : []),
  );
}

function ways(failure: FailureHelp): HTMLElement[] {
  const rows = failure.ways.map(({ title, text, code }) => {
    const lines = copyable(`the code for "${title}"`, "sw-failure-code");
    lines.show(code);
    lines.element.querySelector("code")?.setAttribute("tabindex", "0"); // long code scrolls, also by keys
    const about = h("div", {}, h("h4", {}, title), h("p", { class: "sw-soft" }, text));
    return h("div", { class: "sw-way", role: "group", "aria-label": title }, about, lines.element);
  });
  return rows.length ? [h("div", { class: "sw-ways" }, ...rows)] : [];
}
