// The fields of the form, by section. Their elements stay when values change, and so do focus and caret.

import { h, setAttribute, setText, setVisible } from "../parts/dom.js";
import type { Writer } from "../parts/names.js";
import { controlOf, isUnsetByEmptying } from "./controls.js";
import { type Draft, isTuned, limitsText, type Setting, shown, type Value } from "./form.js";

const HOW: Record<string, string> = { texts: "one item per line", numbers: "one number per line", json: "as JSON" };

/** What to say next to the name of each section or node. */
type Sections = Record<string, string>;

/** With `write`, the groups are nodes, and their names are links. */
export function fieldList(draft: Draft, changed: () => void, write?: Writer) {
  const element = h("div", { class: "sw-set-fields" });
  let rows = new Map<string, ReturnType<typeof fieldRow>>();

  const titleOf = (group: string) => {
    if (!write) return group;
    const title = h("span");
    write(title, { node: group });
    return title;
  };
  const arrange = (settings: Setting[], keys: string[], sections?: Sections) => {
    const focused = element.querySelector<HTMLElement>(":focus");
    const groups = new Map<string, HTMLElement>([["", h("div")]]);
    const before = rows;
    rows = new Map();
    settings.forEach((setting, i) => {
      const label = sections || setting.node ? labelOf(setting) : setting.name;
      const row = before.get(keys[i]) ?? fieldRow(setting, label, draft, changed);
      const name = sections ? sectionOf(setting) : "";
      const about = h("span", { class: "sw-set-hint" }, sections && Object.hasOwn(sections, name) && sections[name]);
      if (!groups.has(name)) groups.set(name, h("fieldset", {}, h("legend", {}, titleOf(name), " ", about)));
      groups.get(name)?.append(row.element);
      rows.set(keys[i], row);
    });
    const longest = Math.max(0, ...[...rows.values()].map(({ label }) => label.length));
    element.style.setProperty("--sw-longest-name", `${longest + 1}ch`);
    element.replaceChildren(...groups.values());
    focused?.focus({ preventScroll: true });
  };

  // With `sections`, the fields are grouped by their section or node.
  const show = (settings: Setting[], locked: boolean, sections?: Sections) => {
    const keys = settings.map((setting) => JSON.stringify({ ...setting, value: null, source: null }));
    if (keys.length !== rows.size || keys.some((key) => !rows.has(key))) arrange(settings, keys, sections);
    for (const [i, key] of keys.entries()) rows.get(key)?.show(settings[i], locked);
  };
  const focus = (name: string) => [...rows.values()].find((row) => row.name === name)?.input?.focus();
  return { element, show, focus };
}

function fieldRow(first: Setting, label: string, draft: Draft, changed: () => void) {
  let setting = first;
  const id = `sw-set-${Math.random().toString(36).slice(2)}`;
  const enter = (value: Value) => {
    draft.enter(setting, value);
    changed();
  };
  const control = first.fixed ? null : controlOf(first, enter);
  let lastSet = control?.first ?? "";
  const unset = h("input", { type: "checkbox", "aria-label": `${first.name} not set` });
  unset.addEventListener("input", () => enter(unset.checked ? null : lastSet));
  const text = h("code");
  const hint = h("p", { class: "sw-set-hint", id: `${id}-hint` });
  const error = h("p", { class: "sw-set-error", id: `${id}-error`, "aria-live": "polite" });
  const inputs = control?.inputs ?? [];
  inputs.at(-1)?.setAttribute("id", id);
  for (const input of inputs) input.setAttribute("aria-describedby", `${error.id} ${hint.id}`);
  const hasTick = first.optional && !isUnsetByEmptying(first);
  const mark = h("span", { class: "sw-set-mark" }, "tuned");
  const element = h(
    "div",
    { class: "sw-set-field", "data-setting": first.name },
    control ? h("label", { for: id }, label) : h("span", {}, label),
    h(
      "div",
      { class: "sw-set-inputs" },
      ...inputs,
      control ? hasTick && h("label", {}, unset, "not set") : text,
      first.unit && h("span", { class: "sw-set-hint" }, first.unit),
      mark,
    ),
    error,
    hint,
  );

  const show = (now: Setting, locked: boolean) => {
    setting = now;
    const value = draft.value(now);
    const problem = draft.mistake(now) || draft.refusals.get(now.name) || "";
    lastSet = value ?? lastSet;
    control?.show(value ?? "", now);
    unset.checked = value === null;
    unset.disabled = locked;
    for (const input of inputs) {
      input.disabled = locked;
      setAttribute(input, "aria-invalid", problem ? "true" : null);
    }
    const how = control && (HOW[now.kind] ?? limitsText(now.limits));
    const inCode = isTuned(now) && now.inCode !== undefined && `in the code: ${shown(now, now.inCode)}`;
    setVisible(mark, isTuned(now));
    setText(hint, [now.description, how, sourceText(now.source), inCode, now.fixed].filter(Boolean).join(" · "));
    setText(text, shown(now, value));
    setText(error, problem);
    setAttribute(element, "data-changed", draft.differs(now));
  };
  return { element, show, label, name: first.name, input: inputs.at(-1) };
}

function sectionOf({ node, name }: Setting): string {
  return node || name.split(".").slice(0, -1).join(".");
}

function sourceText(source: string): string {
  return { default: "", code: "as in the code", runtime: "changed during the run" }[source] ?? `from ${source}`;
}

export function labelOf({ name }: Setting): string {
  return name.slice(name.lastIndexOf(".") + 1);
}
