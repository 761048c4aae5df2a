// What the entered values would do to the next items. engine/previewing/answer.py has the answer.

import "./preview.css";
import { type Child, h, setVisible } from "../parts/dom.js";
import { count, counted } from "../parts/format.js";
import { repairButton } from "../repair/dialogs.js";
import type { Preview, RowText, SinkPreview } from "../run/generated_answers.js";
import type { Editor, Trial } from "./editor.js";

/** A row of a sink's table. `was` has the old texts of the cells that have changed. */
export interface Difference {
  kind: "removed" | "added" | "changed";
  cells: Map<string, { text: string; was?: string }>;
}

export function differencesOf({ rows }: Pick<SinkPreview, "rows">): Difference[] {
  const first = (kind: string) => rows[kind]?.first ?? [];
  const textsOf = ({ text, cells }: RowText) =>
    new Map<string, string>(cells.length ? cells.map((cell) => [cell.name, cell.text]) : [["item", text]]);
  const difference = (kind: Difference["kind"], row: RowText, before = row): Difference => {
    const [now, old] = [textsOf(row), textsOf(before)];
    const cells: Difference["cells"] = new Map();
    for (const name of [...now.keys(), ...old.keys()]) {
      const [text, was] = [now.get(name) ?? "", old.get(name) ?? ""];
      cells.set(name, text === was ? { text } : { text, was });
    }
    return { kind, cells };
  };
  return [
    ...first("removed").map((row) => difference("removed", row)),
    ...first("added").map((row) => difference("added", row)),
    ...first("changed_to").map((row, i) => difference("changed", row, first("changed_from")[i])),
  ];
}

export function sinkSentence({ rows, stopped_before, first_difference }: Omit<SinkPreview, "name">): string {
  const n = (kind: string) => rows[kind]?.count ?? 0;
  if (stopped_before) return `is not reached, because the preview stops before ${stopped_before}.`;
  if (!first_difference) return `would get the same ${counted(n("after"), "row")}.`;
  const kinds = Object.entries({ removed: n("removed"), added: n("added"), changed: n("changed_to") });
  const counts = kinds.filter(([, many]) => many).map(([word, many]) => `${count(many)} ${word}`);
  const sizes = n("after") === n("before") ? "" : ` instead of ${count(n("before"))}`;
  const cause = `The first difference is at ${first_difference}.`;
  return `would get ${counted(n("after"), "row")}${sizes}: ${counts.join(", ")}. ${cause}`;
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
    const hadFocus = element.contains(document.activeElement);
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
      ...tableOf(sink),
    ),
  );
  return [...sections, ...notes.map((note) => h("p", { class: "sw-set-hint" }, note))];
}

function tableOf(sink: SinkPreview): Child[] {
  const differences = differencesOf(sink);
  if (!differences.length) return [];
  const names = [...new Set(differences.flatMap(({ cells }) => [...cells.keys()]))];
  const cell = ({ text, was }: { text: string; was?: string } = { text: "" }) =>
    was === undefined ? h("td", {}, text) : h("td", {}, h("del", {}, was), " → ", h("ins", {}, text));
  const rows = differences.map(({ kind, cells }) =>
    h("tr", { "data-kind": kind }, h("th", { scope: "row" }, kind), ...names.map((name) => cell(cells.get(name)))),
  );
  const head = h("tr", {}, h("td"), ...names.map((name) => h("th", { scope: "col" }, name)));
  const table = h("table", {}, h("thead", {}, head), h("tbody", {}, ...rows));
  const isCut = ["removed", "added", "changed_to"].some((kind) => sink.rows[kind].count > sink.rows[kind].first.length);
  return [
    h("div", { class: "sw-preview-rows", role: "group", tabindex: 0, "aria-label": `Rows of ${sink.name}` }, table),
    isCut && h("p", { class: "sw-set-hint" }, `The table has the first ${count(rows.length)} of these differences.`),
  ];
}
