// The bar of a run that has a breakpoint: its place and condition, the item that it holds, and the ways on.

import "./breakpoint.css";
import { focusedElement } from "../../shared/shadow.js";
import { button, h, optionalLine, type Part, setAttribute, setText, setVisible } from "../parts/dom.js";
import { counted } from "../parts/format.js";
import type { Store } from "../run/store.js";
import type { Dialogs } from "./dialogs.js";

export function breakpointBar(store: Store, dialogs: Dialogs): Part {
  const title = h("strong");
  const condition = h("code");
  const hits = h("span", { class: "sw-soft" });
  const step = button("Step", "breakpoint-step", () => isPaused() && dialogs.step());
  const resume = button("Continue", "breakpoint-continue", () => isPaused() && dialogs.request("resume"));
  const remove = button("Remove breakpoint", "breakpoint-remove", () => dialogs.request("remove_breakpoint"));
  const isPaused = () => store.live.state === "paused";
  step.title = "let one item through";
  resume.title = "run until the next item that meets the condition";
  const lines = [
    optionalLine({ class: "sw-breakpoint-item" }, () => store.live.breakpoint?.item ?? ""),
    optionalLine({ class: "sw-soft" }, () => {
      const edges = store.live.breakpoint?.edges.join(", ");
      return edges ? `It waits on ${arrows(edges)}.` : "";
    }),
    optionalLine({ class: "sw-warning", "data-trouble": true }, () => store.live.breakpoint?.problem ?? ""),
  ];
  const head = h(
    "div",
    { class: "sw-breakpoint-row" },
    h("span", { role: "status" }, title, condition, hits),
    step,
    resume,
    remove,
  );
  const element = h(
    "section",
    { class: "sw-breakpoint", "aria-label": "Breakpoint", hidden: true },
    head,
    ...lines.map((line) => line.element),
  );
  const update = () => {
    const point = store.ended || store.gone ? null : store.live.breakpoint;
    // Without a place for the focus, the next key would reach the notebook.
    if (!point && element.contains(focusedElement()))
      element.closest<HTMLElement>(".sw-console")?.focus({ preventScroll: true });
    setVisible(element, Boolean(point));
    if (!point) return;
    setAttribute(element, "data-hit", point.item !== null);
    setText(title, `${point.item === null ? "Breakpoint" : "Paused"} at ${arrows(point.at)} `);
    setText(condition, point.when);
    setText(hits, point.hits ? ` · ${counted(point.hits, "hit")}` : " · no hit yet");
    // They keep their place and the focus, so that Continue can be pressed again and again.
    for (const each of [step, resume]) setAttribute(each, "aria-disabled", String(!isPaused()));
    for (const line of lines) line.update();
  };
  return { element, update };
}

const arrows = (text: string) => text.replaceAll(" -> ", " → ");
