// The form that sets a breakpoint at the port whose items are shown. It sends the condition as data; see engine/breakpoints/comparison.py.

import { button, h, type Part, setText, setVisible } from "../parts/dom.js";
import type { Link } from "../run/link.js";
import { type Item, MOST_COLUMNS } from "./items/columns.js";

const COMPARISONS = ["==", "!=", "<", "<=", ">", ">=", "contains", "is_null", "is_not_null"];
const ON_WORKERS =
  "This run is on workers, which cannot all pause at one item. For a breakpoint, start the graph without workers= or cluster=.";
const WAS_SET = "Set. The bar above the graph shows the item when the run pauses.";
const HELP =
  "Write a nested field as user.city, and value for an item without fields. A new breakpoint replaces the old one.";

/** `place` is a port or an edge. The fields of `items` are suggested. */
export function breakpointForm(link: Link, place: () => string, items: () => Item[]): Part {
  if (link.store.live.shards) return { element: h("p", {}, ON_WORKERS), update() {} };
  const onkeydown = ({ key }: KeyboardEvent) => key === "Enter" && set();
  const known = h("datalist", { id: `sw-fields-${Math.random().toString(36).slice(2)}` });
  const lead = h("p");
  const field = h("input", {
    class: "sw-input",
    "aria-label": "Field",
    placeholder: "field",
    list: known.id,
    maxlength: 200,
    onkeydown,
  });
  const op = h(
    "select",
    { class: "sw-input", "aria-label": "Comparison" },
    ...COMPARISONS.map((value) => h("option", { value }, value.replaceAll("_", " "))),
  );
  const value = h("input", {
    class: "sw-input",
    "aria-label": "Value",
    placeholder: "value",
    maxlength: 1000,
    onkeydown,
  });
  const answer = h("p", { class: "sw-drawer-note", role: "status" }, HELP);
  op.onchange = () => setVisible(value, !op.value.startsWith("is_"));
  const set: () => void = () => {
    const empty = [field, value].find((input) => !input.hidden && !input.value.trim());
    if (empty) return empty.focus();
    const when = {
      field: field.value.trim(),
      op: op.value,
      value: value.hidden ? null : constant(value.value.trim(), op.value),
    };
    link.store.goTo(null);
    link.request(
      "breakpoint",
      { at: place(), when },
      ({ stage, reason }) =>
        stage !== "queued" && setText(answer, stage === "refused" ? `Not set: ${reason}` : WAS_SET),
    );
  };
  let suggestedAt = "";
  const update = () => {
    if (suggestedAt !== place()) known.replaceChildren();
    suggestedAt = place();
    setText(lead, `Pause at ${place().replace("->", "→")} when`);
    const names = new Set(items().flatMap(([, , cells]) => (cells?.length ? cells.map(([name]) => name) : ["value"])));
    for (const { value } of known.options) names.delete(value);
    known.append(...[...names].slice(0, MOST_COLUMNS - known.options.length).map((value) => h("option", { value })));
  };
  const row = [lead, field, op, value, button("Set breakpoint", "breakpoint-set", set, "sw-primary")];
  const element = h("div", {}, h("div", { class: "sw-breakpoint-row" }, ...row), known, answer);
  return { element, update };
}

/** Read what was typed. Quotes make it text. So do digits that a number would lose, as in 007 or a long id. */
function constant(text: string, op: string): string | number | boolean {
  if (/^(".*"|'.*')$/.test(text)) return text.slice(1, -1);
  if (op === "contains") return text;
  if (/^(true|false)$/i.test(text)) return text.toLowerCase() === "true";
  return Math.abs(Number(text)) <= Number.MAX_SAFE_INTEGER && !/^0\w/.test(text) ? Number(text) : text;
}
