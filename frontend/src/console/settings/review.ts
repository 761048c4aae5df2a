// Next to the fields: the difference, the reason, the buttons, and how the last change went.

import { h, setAttribute, setText, setVisible } from "../parts/dom.js";
import { capital } from "../parts/format.js";
import type { Editor } from "./editor.js";
import { type Form, shown } from "./form.js";
import { differenceLine, historyList } from "./history.js";
import { previewPart } from "./preview.js";

const VERIFY_SECONDS = [5, 15, 60, 0];

export function review(editor: Editor, changed: () => void) {
  const { draft } = editor;
  let canRestore = false;
  const why = h("input", { type: "text", maxlength: 500, autocomplete: "off", placeholder: "kept in the history" });
  const verify = h("select", {}, ...VERIFY_SECONDS.map((n) => h("option", { value: n }, n ? `for ${n} s` : "no")));
  verify.title = "The change is rolled back if the run does worse in this time.";
  const forget = (sent: string) => () => {
    if (why.value === sent) why.value = "";
  };
  const restore = (version: number, otherwise = "") => {
    const given = editor.edited.length || editor.pending ? "" : why.value; // else the reason is that of another change
    if (canRestore) editor.restore(version, given || otherwise, forget(given));
  };
  const apply = button("Apply", () => editor.apply(why.value, Number(verify.value), forget(why.value)));
  apply.classList.add("sw-primary");
  const preview = button("Preview", () => editor.preview());
  preview.title = "Show what the change would do to the next items. Nothing is written.";
  const trial = previewPart(editor);
  const discard = button("Discard", () => {
    draft.clear();
    editor.outcome = null;
    why.value = "";
    changed();
  });
  const undo = button("Undo", () => editor.form?.before && restore(editor.form.before, "undo"));
  why.addEventListener("keydown", (event) => event.key === "Enter" && !event.isComposing && apply.click());

  const differences = h("div");
  const hint = h("p", { class: "sw-set-hint" });
  const title = h("strong");
  const lines = h("p");
  const outcome = h("div", { class: "sw-set-outcome", role: "status" }, title, lines);
  const progress = h("progress", { "aria-label": "Verification", hidden: true });
  const waits = h("p", { class: "sw-set-hint", hidden: true });
  const history = historyList(restore);
  const element = h(
    "div",
    { class: "sw-set-review" },
    differences,
    hint,
    h(
      "div",
      { class: "sw-set-inputs sw-set-how" },
      h("label", { class: "sw-set-why" }, "Reason", why),
      h("label", { class: "sw-set-verify" }, "Verify", verify),
    ),
    h("div", { class: "sw-set-inputs sw-set-buttons" }, apply, preview, discard, undo),
    outcome,
    waits,
    progress,
  );

  const tick = () => {
    const { since, verify: seconds = 0 } = editor.pending ?? {};
    setVisible(progress, since !== undefined && seconds > 0);
    if (since !== undefined && seconds) progress.value = (performance.now() - since) / 1000 / seconds;
  };

  // The strip says so too, but may be out of sight.
  const wait = (sentence = "") => {
    setVisible(waits, sentence !== "" && editor.pending !== null);
    setText(waits, sentence && `${capital(sentence)}.`);
  };

  // `obstacle` says why the run takes no change now.
  const show = (form: Form, obstacle: string) => {
    const { edited, pending } = editor;
    const wrong = edited.filter((each) => draft.mistake(each)).map((each) => each.name);
    const verifying = pending?.since !== undefined && pending.verify > 0;
    differences.replaceChildren(
      ...edited.map((each) => differenceLine([each.name, shown(each, each.value), shown(each, draft.value(each))])),
    );
    const idle = edited.length || pending ? "" : "Change a value to see the difference here.";
    setAttribute(hint, "data-idle", !obstacle && !wrong.length);
    const request = wrong.length ? `Correct ${wrong.join(", ")} first.` : idle;
    setText(hint, obstacle || request);
    const isApplying = pending && !verifying;
    canRestore = !obstacle && !isApplying;
    const hasUnsentEdits = edited.length > 0 && !pending;
    enable(apply, hasUnsentEdits && !obstacle && !wrong.length);
    enable(preview, hasUnsentEdits && !wrong.length && !editor.isPreviewing);
    enable(discard, hasUnsentEdits);
    enable(undo, canRestore && form.before !== null);
    undo.title = form.before === null ? "There is no earlier version." : `Restore the values of version ${form.before}`;
    const going = verifying ? `Verifying version ${pending.seen + 1}…` : "Applying on a barrier…";
    const last = editor.outcome ?? { title: "", lines: [], trouble: false };
    setText(title, pending ? going : last.title);
    setText(lines, verifying ? "It is rolled back if the run does worse." : last.lines.join("\n"));
    setAttribute(outcome, "data-trouble", last.trouble);
    history.show(form, !canRestore);
    trial.show();
    tick();
  };
  return { element, history: history.element, preview: trial.element, show, tick, wait };
}

function button(name: string, press: () => void): HTMLElement {
  const element = h("button", { type: "button", class: "sw-button", "data-press": name }, name);
  element.addEventListener("click", ({ detail: clicks }) => {
    if (clicks < 2 && element.getAttribute("aria-disabled") !== "true") press(); // a double click undoes once
  });
  return element;
}

// A button that is really disabled loses the focus, and the next key would go to the notebook.
function enable(element: HTMLElement, enabled: boolean): void {
  setAttribute(element, "aria-disabled", String(!enabled));
}
