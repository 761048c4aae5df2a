// The versions of the settings: who asked for each, when, why, and what came of it.

import { h } from "../parts/dom.js";
import type { Difference, Form, Version } from "./form.js";

const TROUBLE = new Set(["refused", "rolled_back", "failed"]);

export function differenceLine([name, old, next]: Difference): HTMLElement {
  return h("p", { class: "sw-set-difference" }, `${name}: `, h("del", {}, old), " → ", h("ins", {}, next));
}

export function historyList(restore: (version: number) => void) {
  const element = h("ol", { class: "sw-set-history", tabindex: 0, "aria-label": "History of the settings" });
  let drawn: Form | null = null;
  const show = (form: Form, locked: boolean) => {
    if (form !== drawn) {
      if (element.querySelector(":focus")) element.focus(); // else the next key would go to the notebook
      element.replaceChildren(...form.history.map((each) => entry(each, form.version, restore)));
      drawn = form;
    }
    for (const button of element.querySelectorAll("button")) button.setAttribute("aria-disabled", String(locked));
  };
  return { element, show };
}

function entry(each: Version, present: number, restore: (version: number) => void): HTMLElement {
  const { version, outcome, restores } = each;
  const at = new Date(each.at * 1000);
  const today = at.toDateString() === new Date().toDateString();
  const when = today ? at.toLocaleTimeString("sv") : at.toLocaleString("sv"); // as in ISO 8601
  const word = restores && outcome === "applied" ? `restored version ${restores}` : outcome.replace("_", " ");
  const wasInForce = outcome === "started" || outcome === "applied";
  const canRestore = version !== null && version !== present && wasInForce;
  const button = { type: "button", class: "sw-button", "aria-label": `Restore version ${version}` };
  return h(
    "li",
    { "data-trouble": TROUBLE.has(outcome) },
    canRestore && h("button", { ...button, onclick: () => restore(version) }, "Restore"),
    h("p", {}, h("strong", {}, version === null ? "Change" : `Version ${version}`), ` ${word}`),
    h("p", { class: "sw-set-hint" }, h("time", { title: at.toISOString() }, when), ` by ${each.who}`),
    each.why && h("p", {}, h("q", {}, each.why)),
    ...each.changes.map(differenceLine),
    ...each.notes.map((note) => h("p", { class: "sw-set-hint" }, note)),
  );
}
