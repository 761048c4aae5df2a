// The settings of a node. The section Arguments has a form for those that can change, and lists the other arguments.
// A line beside the drawer's tabs has the present values, and leads to their fields.

import { h, type Part, setAttribute, setText, setVisible } from "../parts/dom.js";
import type { Link } from "../run/link.js";
import { fieldList, labelOf } from "../settings/fields.js";
import { following } from "../settings/following.js";
import { type Form, isTuned, type Setting, shown, type Value } from "../settings/form.js";
import { review } from "../settings/review.js";

const MOST_IN_LINE = 4;

/** See NodeSettings in engine/questions/settings.py. */
interface NodeSettings {
  arguments: Record<string, string>;
  fields: string[];
  tunable: Record<string, Value>;
}

export function nodeSettings(link: Link, node: string, openTab: () => void): Required<Part> & { line: HTMLElement } {
  const { store } = link;
  const run = following(link, store, show);
  const { editor, draw } = run;
  const fields = fieldList(editor.draft, draw);
  const side = review(editor, draw);
  const note = h("p", { class: "sw-drawer-note" }, "Asking the run…");
  const others = h("div");
  const form = h("div", { class: "sw-settings", hidden: true }, fields.element, side.preview, side.element);
  const line = h("p", { class: "sw-drawer-values", hidden: true });
  const latest = h("p", { class: "sw-set-hint sw-set-latest" });
  side.element.prepend(latest);
  let made: NodeSettings | null = null;
  let needsForm = false;
  let drawn = "";

  const goTo = (name: string) => {
    openTab();
    fields.focus(name);
  };

  function show(obstacle: string) {
    if (!made) return;
    setText(note, editor.unreadable && `The settings cannot be read: ${editor.unreadable}`);
    if (!editor.form) return;
    const focused = form.querySelector<HTMLElement>(":focus") ?? line.querySelector<HTMLElement>(":focus");
    const own = settingsOf(node, made, editor.form);
    fields.show(own, store.ended);
    showReview(editor.form, own, obstacle);
    showLine(own);
    setVisible(form, own.length > 0);
    // Buttons come and go here. Without a place for the focus, the next key would reach the notebook.
    if (focused && !focused.offsetParent) form.closest<HTMLElement>(".sw-drawer")?.focus({ preventScroll: true });
  }

  function showReview(whole: Form, own: Setting[], obstacle: string) {
    // Undo goes one version back in the whole graph, so it is offered only if that version has changed this node.
    const changed = lastChanged(whole);
    const canUndo = own.some(({ name }) => changed.includes(name));
    const isBusy = editor.edited.length > 0 || editor.pending !== null || editor.outcome !== null;
    side.show(whole, obstacle);
    setText(latest, isBusy ? "" : `Version ${whole.version} changed ${changed.join(", ")}.`);
    setAttribute(side.element, "data-undo", canUndo);
    setAttribute(side.element, "data-edited", editor.edited.length > 0 && !editor.pending);
    setVisible(side.element, !store.ended && (isBusy || canUndo));
  }

  function showLine(own: Setting[]) {
    const isWorthTelling = (each: Setting) => each.value !== null || isTuned(each);
    const told = own.filter((each) => !each.fixed && isWorthTelling(each)).slice(0, MOST_IN_LINE);
    if (JSON.stringify(told) !== drawn) line.replaceChildren(...told.map((each) => valueButton(each, goTo)));
    drawn = JSON.stringify(told);
    setVisible(line, told.length > 0);
  }

  const update = () => {
    if (!needsForm) return;
    run.update();
    side.tick();
    side.wait(store.live.waiting?.text);
  };
  link.request("drawer-settings", { node }, ({ settings, reason }) => {
    setText(note, "");
    // Of an attached run that has ended only the form is known, which has the arguments that could be tuned.
    made = settings ?? { arguments: {}, fields: [], tunable: {} };
    needsForm = !settings || settings.fields.length > 0 || Object.keys(settings.tunable).length > 0;
    others.replaceChildren(...(settings ? otherArguments(node, settings) : [`The arguments are not known: ${reason}`]));
    update();
  });
  return { element: h("div", {}, note, form, others), line, update, close: run.close };
}

/** Return the fields that the node uses, and then its arguments. A tuned one says what the code has. */
function settingsOf(node: string, { fields, tunable }: NodeSettings, form: Form): Setting[] {
  const own = form.settings.filter((each) => (each.node ? each.node === node : fields.includes(each.name)));
  return own.map((each) => (each.node ? { ...each, inCode: tunable[labelOf(each)] } : each));
}

/** Return the names of what the version in force has changed; none if it has only gone back. */
function lastChanged({ history, version }: Form): string[] {
  return history.find((each) => each.version === version && !each.restores)?.changes.map(([name]) => name) ?? [];
}

function markOf(setting: Setting): string {
  if (isTuned(setting)) return "tuned";
  return setting.source === "runtime" ? "changed" : "";
}

function valueButton(setting: Setting, goTo: (name: string) => void): HTMLElement {
  const mark = markOf(setting);
  const name = labelOf(setting);
  return h(
    "button",
    { type: "button", class: "sw-button sw-short", title: `change ${name}`, onclick: () => goTo(setting.name) },
    `${name} `,
    h("strong", {}, shown(setting, setting.value)),
    mark && " ",
    mark && h("span", { class: "sw-set-mark" }, mark),
  );
}

function otherArguments(node: string, { arguments: all, tunable }: NodeSettings): HTMLElement[] {
  const rows = Object.entries(all).filter(([name]) => !Object.hasOwn(tunable, name));
  const title = Object.keys(tunable).length ? `Other arguments of ${node}` : `Arguments of ${node}`;
  if (!rows.length) return [];
  return [
    h("p", { class: "sw-drawer-note" }, title),
    h("dl", {}, ...rows.flatMap(([name, text]) => [h("dt", {}, name), h("dd", { class: "sw-drawer-code" }, text)])),
  ];
}
