// The inputs for each kind of setting.

import { h } from "../parts/dom.js";
import { type Setting, shown, type Value } from "./form.js";
import { nearest, stopsOf } from "./stops.js";

type Input = HTMLInputElement | HTMLSelectElement | HTMLTextAreaElement;

export interface Control {
  // The last one is the one that the label names.
  inputs: Input[];
  // What a setting that is not set begins with.
  first: string;
  show(value: string, setting: Setting): void;
}

export function controlOf(setting: Setting, enter: (value: Value) => void): Control {
  const { kind } = setting;
  if (kind === "boolean") {
    const box = h("input", { type: "checkbox" });
    box.addEventListener("input", () => enter(String(box.checked)));
    const show = (value: string) => {
      box.checked = value === "true";
    };
    return { inputs: [box], first: "false", show };
  }
  const box = boxOf(setting);
  const entered = () => (isUnsetByEmptying(setting) && !box.value.trim() ? null : box.value);
  box.addEventListener("input", () => enter(entered()));
  const show = (value: string) => {
    if (box.value !== value) box.value = value; // writing would move the caret
  };
  const control = { inputs: [box], first: setting.choices[0] ?? "", show };
  // The limits of an argument are far from its useful values.
  return !setting.node && stopsOf(setting).length > 1 ? withSlider(control, setting, enter) : control;
}

// Other optional settings have a box to tick, because an empty text or list is a value.
export function isUnsetByEmptying({ kind, optional }: Setting): boolean {
  return optional && kind === "duration";
}

function boxOf(setting: Setting): Input {
  const plain = { spellcheck: "false", autocomplete: "off" };
  switch (setting.kind) {
    case "choice":
      return h("select", {}, ...setting.choices.map((value) => h("option", { value }, shown(setting, value))));
    case "integer":
    case "number":
      return h("input", { type: "text", class: "sw-set-number", ...plain });
    case "duration":
      return h("input", { type: "text", class: "sw-set-number", placeholder: setting.optional && "not set", ...plain });
    case "text":
      return h("input", { type: "text", ...plain });
    default:
      return h("textarea", { rows: 2, ...plain });
  }
}

function withSlider(box: Control, setting: Setting, enter: (value: string) => void): Control {
  let stops = stopsOf(setting);
  let inForce = setting.value;
  const slider = h("input", { type: "range", min: 0, "aria-label": setting.name });
  slider.addEventListener("input", () => enter(String(stops[Number(slider.value)])));
  const show = (value: string, now: Setting) => {
    if (now.value !== inForce) {
      stops = stopsOf(now);
      inForce = now.value;
    }
    box.show(value, now);
    slider.max = String(stops.length - 1);
    if (!Number.isNaN(Number(value))) slider.value = String(nearest(stops, Number(value)));
    slider.setAttribute("aria-valuetext", value || "not set");
  };
  return { inputs: [slider, ...box.inputs], first: String(stops[0]), show };
}
