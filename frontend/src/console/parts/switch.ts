// A row of buttons of which one is on. Arrows move between them, as in any group of radio buttons.

import "./switch.css";
import { h, type Part, setAttribute, setVisible } from "./dom.js";

export function switchOf<Name extends string>(
  label: string,
  names: readonly Name[],
  chosen: () => Name,
  choose: (name: Name) => void,
  applies: (name: Name) => boolean = () => true,
): Part {
  const buttons = names.map((name) =>
    h("button", { type: "button", role: "radio", "data-choice": name, onclick: () => choose(name) }, name),
  );
  const onkeydown = (event: KeyboardEvent) => {
    const step = { ArrowLeft: -1, ArrowUp: -1, ArrowRight: 1, ArrowDown: 1 }[event.key];
    if (!step) return;
    event.preventDefault();
    const shown = buttons.filter(({ hidden }) => !hidden);
    const next = shown.at((shown.indexOf(event.target as HTMLButtonElement) + step) % shown.length);
    next?.focus();
    next?.click();
  };
  const update = () => {
    for (const [i, name] of names.entries()) {
      setAttribute(buttons[i], "aria-checked", String(name === chosen()));
      setAttribute(buttons[i], "tabindex", name === chosen() ? 0 : -1);
      setVisible(buttons[i], applies(name));
    }
  };
  const attributes = { class: "sw-switch", role: "radiogroup", "aria-label": label, onkeydown };
  return { element: h("div", attributes, ...buttons), update };
}
