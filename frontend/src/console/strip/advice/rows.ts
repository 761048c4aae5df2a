// One row of advice: an offer with its button, and then what has come of it. jupyter/panels/advice_board.py sends them.

import { focusedElement } from "../../../shared/shadow.js";
import { copyable } from "../../parts/copyable.js";
import { button, h, setAttribute, setText, setVisible } from "../../parts/dom.js";
import { capital } from "../../parts/format.js";
import { listed, naming, type Writer } from "../../parts/names.js";
import { icon } from "../../parts/tones.js";
import type { Link } from "../../run/link.js";
import type { AdviceRow } from "../../run/messages.js";

/** What an offer is for, by its cause. The strip has the diagnosis already. */
const AIMS: Record<string, string> = {
  slots: "To speed up",
  late: "To keep late items of",
  silent: "To go on without",
};
const TONES: Record<string, string> = { helped: "ok", failed: "warning", "taken-back": "warning", unknown: "lost" };

export type RowView = ReturnType<typeof rowView>;

export function rowView(link: Link, first: AdviceRow, write: Writer, redraw: () => void) {
  let row = first;
  let isAsking = false;
  let refusal = "";

  const ask = (verb: string) => {
    isAsking = true;
    refusal = "";
    link.request(verb, { row: row.row, tuning: row.tuning }, ({ stage, reason }) => {
      isAsking = false;
      refusal = stage === "refused" ? `Nothing was changed: ${reason}.` : "";
      view.isAnswered = true;
      redraw();
    });
    redraw();
  };
  const action = (label: string, name: string, verb: string) => {
    const made = button(label, name, () => {});
    made.addEventListener("click", ({ detail: clicks }) => {
      // The second click of a double click would meet whatever has taken the place of the button.
      if (clicks < 2 && made.getAttribute("aria-disabled") !== "true") ask(verb);
    });
    return made;
  };
  const apply = action("", "take-advice", "advice-apply");
  const undo = action("Undo", "undo-advice", "advice-undo");
  const dismiss = action("×", "dismiss-advice", "advice-dismiss");
  apply.classList.add("sw-primary");
  dismiss.classList.add("sw-dismiss");
  setAttribute(dismiss, "aria-label", "Dismiss");
  setAttribute(dismiss, "title", "Dismiss");

  const aim = h("span");
  const nodes = h("strong");
  const change = h("span");
  const sign = icon();
  const verdict = h("strong");
  const figure = h("span");
  const said = h("span", { class: "sw-advice-said", role: "status" }, sign, verdict, " ", figure);
  const price = h("span", { class: "sw-soft" });
  const sentence = h("p", { class: "sw-advice-sentence sw-soft" });
  const code = copyable("the line for the code");
  const file = copyable("the lines for the configuration file");
  const keep = h(
    "div",
    { class: "sw-advice-keep" },
    h("span", { class: "sw-advice-lead sw-soft" }, "To keep it after this run:"),
    h("div", {}, h("span", { class: "sw-soft" }, "Code"), code.element),
    h("div", {}, h("span", { class: "sw-soft" }, "File"), file.element),
  );
  const trouble = h("p", { class: "sw-advice-refusal", role: "alert", hidden: true });
  const element = h(
    "div",
    { class: "sw-advice-row", role: "group", tabindex: -1 },
    h("div", { class: "sw-advice-main" }, h("span", {}, aim, " ", nodes, " ", change), apply, price, said),
    h("div", { class: "sw-advice-verbs" }, undo, dismiss),
    sentence,
    keep,
    trouble,
  );

  /** `isGone`: the kernel has withdrawn the row, which stays only because the mouse or the focus is there. */
  const show = (next: AdviceRow, isGone: boolean) => {
    const { ended, gone } = link.store;
    const isOffer = next.stage === "offer";
    const isInForce = !["offer", "applying", "undone", "taken-back", "replaced"].includes(next.stage);
    const names = Object.keys(next.tuning).join(", ");
    const focused = focusedElement();
    if (next.stage !== row.stage && next.stage !== "offer") refusal = "";
    row = next;
    setAttribute(element, "data-stage", row.stage);
    setAttribute(element, "aria-label", `Advice for ${names}`);
    setText(aim, isOffer ? (AIMS[row.cause] ?? "For") : "");
    write(nodes, listed(Object.keys(row.tuning)));
    setText(change, row.change ?? "");
    setText(apply, row.label ?? "");
    setAttribute(apply, "title", row.why);
    setAttribute(apply, "aria-description", isOffer && `${row.why}. Price: ${row.price}`);
    setText(price, isGone ? "No longer advised." : `Price: ${row.price}`);
    setText(verdict, capital(row.verdict ?? ""));
    setText(figure, row.figure?.replaceAll(" %", "\u00a0%") ?? "");
    const effect = row.sentence?.replaceAll(" %", "\u00a0%") ?? "";
    write(sentence, naming(row.warning ? `Warning: ${row.warning}` : effect, [row.node]));
    setVisible(sentence, isInForce || row.stage === "taken-back" || Boolean(row.warning));
    sign.setTone(TONES[row.stage] ?? "ok");
    code.show(row.code ?? "");
    file.show(row.file ?? "");
    setText(trouble, refusal);
    setVisible(trouble, refusal !== "");
    setVisible(apply, isOffer);
    setVisible(price, isOffer);
    setVisible(said, !isOffer);
    setVisible(sign, row.stage in TONES);
    setVisible(keep, isInForce && row.stage !== "failed");
    setVisible(undo, isInForce && !ended && !gone);
    setVisible(dismiss, !ended && !gone);
    // A button that is really disabled loses the focus, and the next key would go to the notebook.
    for (const each of [apply, undo, dismiss]) setAttribute(each, "aria-disabled", String(isAsking || isGone || gone));
    if (element.contains(focused) && focused?.closest("[hidden]")) element.focus({ preventScroll: true });
  };
  const view = {
    element,
    show,
    /** Whether the kernel has answered a press since the last drawing. The user then expects the row to change. */
    isAnswered: false,
    get row() {
      return row;
    },
    get isAsking() {
      return isAsking;
    },
    get wasRefused() {
      return refusal !== "";
    },
  };
  return view;
}
