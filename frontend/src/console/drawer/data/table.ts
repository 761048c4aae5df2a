// The table of the tab Data. Its elements are reused, so that a new picture takes away no click and no focus.

import { focusedElement } from "../../../shared/shadow.js";
import { h, setAttribute, setLongText, setStyle, setText } from "../../parts/dom.js";
import type { Fields } from "../../run/messages.js";

/** As in jupyter/panels/data.py. */
export interface Choice {
  text: string;
  share: number;
  percent: string;
  where: Fields;
}

export interface FieldRow {
  name: string;
  change: string;
  types?: Choice[];
  missing?: Choice[];
  distinct?: string;
  range?: string;
  figures?: string;
  values?: Choice[];
  bars?: Choice[];
}

export type OnChoice = (field: string, choice: Choice) => void;

interface Shows<T> {
  element: HTMLElement;
  show(value: T): void;
}

const HEADS = ["Field", "Type", "Missing", "Distinct", "Range", "Values"];
const LOWEST_BAR = 12; // percent of the height, so that a rare value can be seen

/** Show a list in `element`, with one child for each value. */
export function listOf<T>(element: HTMLElement, make: () => Shows<T>): Shows<T[]> {
  const children: Shows<T>[] = [];
  const show = (values: T[]) => {
    for (const gone of children.splice(values.length)) {
      // Without a place for the focus, the next key would reach the notebook.
      if (gone.element.contains(focusedElement())) element.closest<HTMLElement>("[tabindex]")?.focus();
      gone.element.remove();
    }
    for (const [i, value] of values.entries()) {
      children[i] ??= make();
      if (!children[i].element.parentNode) element.append(children[i].element);
      children[i].show(value);
    }
  };
  return { element, show };
}

/** The tab key reaches the first choice of a cell, and the arrows the others. */
function choices(kind: string, choose: (choice: Choice) => void): Shows<Choice[]> {
  const onkeydown = ({ key, target }: KeyboardEvent) => {
    const { previousSibling, nextSibling } = target as HTMLElement;
    (({ ArrowLeft: previousSibling, ArrowRight: nextSibling })[key] as HTMLElement | null)?.focus();
  };
  const cell = h("div", { class: "sw-data-choices", "data-kind": kind, onkeydown });
  let tallest = 1;
  const list = listOf<Choice>(cell, () => {
    let shown: Choice;
    const [text, percent] = [h("span"), h("small")];
    const tabindex = cell.children.length ? -1 : 0;
    const element = h("button", { type: "button", tabindex, onclick: () => choose(shown) }, text, percent);
    const show = (choice: Choice) => {
      shown = choice;
      setText(text, choice.text);
      setText(percent, choice.percent);
      setAttribute(element, "title", `${choice.text}: ${choice.percent}. List such items`);
      setStyle(element, "--sw-height", `${choice.share && Math.max(LOWEST_BAR, (100 * choice.share) / tallest)}%`);
    };
    return { element, show };
  });
  const show = (all: Choice[]) => {
    tallest = Math.max(...all.map(({ share }) => share));
    list.show(all);
  };
  return { element: cell, show };
}

function fieldRow(onChoice: OnChoice): Shows<FieldRow> {
  let field = "";
  const kinds = ["types", "missing", "values", "bars"] as const;
  const lists = kinds.map((kind) => choices(kind, (choice) => onChoice(field, choice)));
  const [types, missing, values, bars] = lists.map(({ element }) => element);
  const [name, distinct, range] = [h("th", { scope: "row" }), h("td"), h("td")];
  const change = h("td", { colspan: HEADS.length });
  const cells = [name, h("td", {}, types), h("td", {}, missing), distinct, range, h("td", {}, values, bars)];
  const element = h("tbody", {}, h("tr", {}, ...cells), h("tr", { class: "sw-data-change" }, change));
  const show = (row: FieldRow) => {
    field = row.name;
    setLongText(name, row.name);
    setText(distinct, row.distinct ?? "");
    setText(range, row.range ?? "");
    setAttribute(range, "title", [row.range, row.figures].filter(Boolean).join("\n"));
    setText(change, row.change);
    setAttribute(element, "data-field", row.name);
    setAttribute(element, "data-changed", row.change !== "");
    for (const [i, kind] of kinds.entries()) lists[i].show(row[kind] ?? []);
  };
  return { element, show };
}

export function fieldTable(onChoice: OnChoice): Shows<FieldRow[]> {
  const heads = h("tr", {}, ...HEADS.map((name) => h("th", { scope: "col" }, name)));
  return listOf(h("table", { "aria-label": "Fields" }, h("thead", {}, heads)), () => fieldRow(onChoice));
}
