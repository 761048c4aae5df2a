// The time limit of a drain or a suspend, with a warning as long as the work in flight needs more than that.

import { button, h, type Part, setText, setVisible } from "../parts/dom.js";
import { about, count, counted } from "../parts/format.js";
import type { Store } from "../run/store.js";

const USUAL = 30; // seconds

/** `loss` says what happens if the limit is too short. */
export function timeLimit(store: Store, loss: string): Part & { seconds(): number } {
  const input = h("input", { type: "number", class: "sw-input", min: 1, value: USUAL, "aria-label": "seconds" });
  const seconds = () => Math.max(1, Number(input.value) || USUAL);
  const needs = h("span", {});
  const lost = h("strong", { role: "alert" });
  const allow = button("", "allow-time", () => {
    input.value = String(store.live.to_drain?.enough ?? seconds());
    input.focus(); // the button is about to go
    update();
  });
  const warning = h("p", { class: "sw-warning" }, lost, " ", needs);
  const update = () => {
    const ahead = store.live.to_drain;
    const isShort = Boolean(ahead && ahead.seconds > seconds());
    setVisible(warning, Boolean(ahead));
    warning.toggleAttribute("data-trouble", isShort);
    setVisible(allow, isShort);
    setText(lost, isShort ? loss : "");
    if (!ahead) return;
    setText(needs, `${ahead.node} needs about ${about(ahead.seconds)} for ${counted(ahead.items, "item")}.`);
    setText(allow, `Allow ${count(ahead.enough)} seconds`);
  };
  input.addEventListener("input", update);
  const row = h("p", { class: "sw-row" }, h("label", {}, "At most ", input, " seconds"), allow);
  return { element: h("div", { class: "sw-limit" }, row, warning), update, seconds };
}
