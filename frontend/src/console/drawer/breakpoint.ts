// The tab that sets a breakpoint. It sends the condition as data; see engine/breakpoints/comparison.py.

import { button, h, type Part, setText, setVisible } from "../parts/dom.js";
import type { Link } from "../run/link.js";
import { MOST_COLUMNS } from "./items/columns.js";
import type { Subject } from "./subject.js";
import type { NewsListener, Want } from "./subscription.js";

const COMPARISONS = ["==", "!=", "<", "<=", ">", ">=", "contains", "is_null", "is_not_null"];
const ON_WORKERS =
  "This run is on workers, which cannot all pause at one item. For a breakpoint, start the graph without workers= or cluster=.";
const WAS_SET = "Set. The bar above the graph shows the item when the run pauses.";
const HELP =
  "Write a nested field as user.city, and value for an item without fields. A new breakpoint replaces the old one.";

export function breakpointTab(link: Link, subject: Subject, want: Want): Part {
  if (link.store.live.shards) return { element: h("p", {}, ON_WORKERS), update() {} };
  const choice = (label: string, values: string[], words: (value: string) => string) =>
    h(
      "select",
      { class: "sw-input", "aria-label": label },
      ...values.map((value) => h("option", { value }, words(value))),
    );
  const onkeydown = ({ key }: KeyboardEvent) => key === "Enter" && set();
  const known = h("datalist", { id: `sw-fields-${Math.random().toString(36).slice(2)}` });
  const place = choice("Place", subject.kind === "edge" ? [subject.name] : subject.ports, (at) =>
    at.replace("->", "→"),
  );
  const field = h("input", {
    class: "sw-input",
    "aria-label": "Field",
    placeholder: "field",
    list: known.id,
    maxlength: 200,
    onkeydown,
  });
  const op = choice("Comparison", COMPARISONS, (name) => name.replaceAll("_", " "));
  const value = h("input", {
    class: "sw-input",
    "aria-label": "Value",
    placeholder: "value",
    maxlength: 1000,
    onkeydown,
  });
  const answer = h("p", { class: "sw-drawer-note", role: "status" }, HELP);
  op.onchange = () => setVisible(value, !op.value.startsWith("is_"));
  place.onchange = () => known.replaceChildren();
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
      { at: place.value, when },
      ({ stage, reason }) =>
        stage !== "queued" && setText(answer, stage === "refused" ? `Not set: ${reason}` : WAS_SET),
    );
  };
  const suggest: NewsListener = ({ items = [] }) => {
    const names = new Set(items.flatMap(([, , cells]) => (cells?.length ? cells.map(([name]) => name) : ["value"])));
    for (const { value } of known.options) names.delete(value);
    known.append(...[...names].slice(0, MOST_COLUMNS - known.options.length).map((value) => h("option", { value })));
  };
  const row = [
    "Pause at",
    place,
    "when",
    field,
    op,
    value,
    button("Set breakpoint", "breakpoint-set", set, "sw-primary"),
  ];
  const element = h("div", {}, h("div", { class: "sw-breakpoint-row" }, ...row), known, answer);
  return { element, update: () => want({ port: place.value.split(" -> ")[0] }, suggest) };
}

/** Read what was typed. Quotes make it text. So do digits that a number would lose, as in 007 or a long id. */
function constant(text: string, op: string): string | number | boolean {
  if (/^(".*"|'.*')$/.test(text)) return text.slice(1, -1);
  if (op === "contains") return text;
  if (/^(true|false)$/i.test(text)) return text.toLowerCase() === "true";
  return Math.abs(Number(text)) <= Number.MAX_SAFE_INTEGER && !/^0\w/.test(text) ? Number(text) : text;
}
