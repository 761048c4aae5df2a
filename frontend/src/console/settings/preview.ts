// What the entered values would do to the next items. engine/previewing/answer.py has the answer.

import "./preview.css";
import { focusedElement } from "../../shared/shadow.js";
import { h, setVisible } from "../parts/dom.js";
import { count, counted } from "../parts/format.js";
import { repairButton } from "../repair/dialogs.js";
import type { Preview, RowText, SinkPreview } from "../run/generated_answers.js";
import type { Editor, Trial } from "./editor.js";

/** A row by its fields. `was` is the old text of one that has changed. */
export type Cells = Map<string, { text: string; was?: string }>;

/** By the word for a difference: the rows that have it, and those with which they are compared. */
const KINDS = { removed: ["removed", "removed"], added: ["added", "added"], changed: ["changed_to", "changed_from"] };

export function cellsOf(row: RowText, before: RowText): Cells {
  const textsOf = ({ text, cells }: RowText) =>
    new Map<string, string>(cells.length ? cells.map((cell) => [cell.name, cell.text]) : [["item", text]]);
  const [now, old] = [textsOf(row), textsOf(before)];
  const found: Cells = new Map();
  for (const name of [...now.keys(), ...old.keys()]) {
    const [text, was] = [now.get(name) ?? "", old.get(name) ?? ""];
    found.set(name, text === was ? { text } : { text, was });
  }
  return found;
}

export function sinkSentence({ rows, stopped_before, first_difference }: Omit<SinkPreview, "name">): string {
  const n = (kind: string) => rows[kind]?.count ?? 0;
  const stop = `the preview stops before ${stopped_before}.`;
  if (stopped_before && !n("before") && !n("after")) return `is not reached, because ${stop}`;
  const lacking = stopped_before ? ` Other rows are missing here, because ${stop}` : "";
  if (!first_difference) return `would get the same ${counted(n("after"), "row")}.${lacking}`;
  const sizes = n("after") === n("before") ? "" : ` instead of ${count(n("before"))}`;
  return `would get ${counted(n("after"), "row")}${sizes}. The first difference is at ${first_difference}.${lacking}`;
}

export function previewPart(editor: Editor) {
  const element = h("div", { class: "sw-preview", role: "group", tabindex: -1, "aria-label": "Preview", hidden: true });
  const said = h("p", { role: "status" });
  const body = h("div");
  element.append(h("h3", {}, "Preview"), said, body);
  let drawn: Trial | null = null;
  const show = () => {
    const { trial } = editor;
    if (trial === drawn) return;
    drawn = trial;
    const hadFocus = element.contains(focusedElement());
    const { preview, refusal, calls } = trial ?? {};
    said.textContent = preview?.summary ?? refusal ?? "Trying both versions on the next items. Nothing is written.";
    said.toggleAttribute("data-trouble", refusal !== undefined || preview?.complete === false);
    const canCall = !calls && Object.values(preview?.sinks ?? {}).some((sink) => sink.stopped_before);
    const withCalls = repairButton("Preview again, and really make the calls", "preview-calls", () =>
      editor.preview(true),
    );
    body.replaceChildren(...(preview ? contentOf(preview) : []), ...(canCall ? [withCalls] : []));
    setVisible(element, trial !== null);
    // Without a place for the focus, the next key would reach the notebook.
    if (hadFocus) (trial ? element : element.closest<HTMLElement>(".sw-console"))?.focus({ preventScroll: true });
    if (trial) element.scrollIntoView({ block: "nearest" });
  };
  return { element, show };
}

function contentOf({ items, sinks, notes }: Preview): HTMLElement[] {
  const all = Object.values(sinks);
  const hasRows = items > 0 || all.some(({ rows }) => rows.before?.count || rows.after?.count);
  const ranked = hasRows ? all.sort((a, b) => Number(!a.first_difference) - Number(!b.first_difference)) : [];
  const sections = ranked.map((sink) =>
    h(
      "div",
      { "data-sink": sink.name },
      h("p", {}, h("strong", {}, sink.name), ` ${sinkSentence(sink)}`),
      tablesOf(sink),
    ),
  );
  return [...sections, ...notes.map((note) => h("p", { class: "sw-set-hint" }, note))];
}

/** The tables stand side by side, so that many rows of one kind hide none of another. */
function tablesOf({ name, rows }: SinkPreview): HTMLElement {
  const tables = Object.entries(KINDS).map(([word, [now, before]]) => {
    const { count: all = 0, first = [] } = rows[now] ?? {};
    if (!all) return null;
    const table = tableOf(first.map((row, i) => cellsOf(row, rows[before].first[i])));
    const cut = all > first.length && h("span", { class: "sw-soft" }, ` · the first ${count(first.length)}`);
    const frame = { class: "sw-preview-rows", role: "group", tabindex: 0, "aria-label": `${word} rows of ${name}` };
    return h("div", { "data-kind": word }, h("p", {}, `${count(all)} ${word}`, cut), h("div", frame, table));
  });
  return h("div", { class: "sw-preview-tables" }, ...tables);
}

function tableOf(rows: Cells[]): HTMLElement {
  const names = [...new Set(rows.flatMap((cells) => [...cells.keys()]))];
  const cell = ({ text, was }: { text: string; was?: string } = { text: "" }) =>
    was === undefined ? h("td", {}, text) : h("td", {}, h("del", {}, was), " → ", h("ins", {}, text));
  const head = h("tr", {}, ...names.map((name) => h("th", { scope: "col" }, name)));
  const body = rows.map((cells) => h("tr", {}, ...names.map((name) => cell(cells.get(name)))));
  return h("table", {}, h("thead", {}, head), h("tbody", {}, ...body));
}
