// The dialogs of a repair. They stand next to the button that has opened them, and take one request at a time.

import "./repair.css";
import { focusedElement } from "../../shared/shadow.js";
import { copyable } from "../parts/copyable.js";
import { button, type Child, h, setVisible } from "../parts/dom.js";
import { sentenceOf } from "../run/findings.js";
import type { Link } from "../run/link.js";
import type { Answer, Fields } from "../run/messages.js";
import type { Store } from "../run/store.js";
import { DialogPlace, type Verb } from "../strip/dialog_place.js";

/** Whether the present is shown, of a run that can still be asked. */
export function canRepair(store: Store): boolean {
  return !store.ended && !store.gone && store.moment === null && store.stale() === null;
}

/** The kernel resumes a finished run with a store for each repair of its letters. */
export function canRepairLetters(store: Store): boolean {
  const { ending, kept } = store.live;
  const isOwn = !store.topology.url && !store.recorded; // a run on workers has a URL too
  const canResume = ending?.word === "Finished" && Boolean(kept) && isOwn;
  return canRepair(store) || (canResume && !store.gone && store.moment === null);
}

/** Say how to get the run that a click has started. */
export function newRunLines(store: Store): HTMLElement[] {
  const line = `run = sw.runs()[${JSON.stringify(store.topology.graph)}]`;
  return [
    h("p", {}, "This console shows the new run. Your variable still has the old one, until you run:"),
    code("the line", line),
  ];
}

export function code(what: string, text: string): HTMLElement {
  const lines = copyable(what);
  lines.show(text);
  return lines.element;
}

/** The second click of a double click does nothing, because by then another button may lie under the pointer. */
export function repairButton(label: string, name: string, press: () => void, kind = ""): HTMLButtonElement {
  const element = button(label, name, () => {}, kind);
  element.addEventListener("click", ({ detail: clicks }) => clicks < 2 && press());
  return element;
}

/** Show or hide a control. Without a place for the focus, the next key would reach the notebook. */
export function offer(control: HTMLElement, isOffered: boolean): void {
  if (!isOffered && control.contains(focusedElement()))
    control.closest<HTMLElement>(".sw-console")?.focus({ preventScroll: true });
  setVisible(control, isOffered);
}

export interface Choice {
  label: string;
  /** The value of `data-do`. */
  name: string;
  choose(): void;
}

export class RepairDialogs extends DialogPlace {
  private isBusy = false;

  constructor(
    link: Link,
    private readonly isPossible = canRepair,
  ) {
    super(link, link.store);
    this.place.classList.add("sw-repair");
  }

  update(): void {
    if (!this.isPossible(this.store)) this.withdraw?.();
    this.live?.();
  }

  /** Ask before something that cannot be undone. `live` keeps the figures of the question up to date. */
  confirm(title: string, content: Child[], { label, name, choose }: Choice, live: (() => void) | null = null): void {
    if (this.isBusy) return;
    const { dialog, close } = this.ask(title, ...content);
    const cancel = button("Cancel", "cancel", close);
    dialog.append(h("p", { class: "sw-row" }, repairButton(label, name, choose, "sw-danger"), cancel));
    this.live = live;
    this.update();
    cancel.focus();
  }

  /** Tell something that needs no answer. */
  explain(title: string, sentence: string, ...more: Child[]): void {
    if (!this.isBusy) this.tell(title, sentence, ...more);
  }

  /** Show the message of a report. */
  conclude(title: string, message: string, ...more: Child[]): void {
    this.tell(title, sentenceOf({ node: null, sentence: message }), ...more);
  }

  /** Send a request, unless the last one is still under way. */
  send(verb: Verb, fields: Fields, done: (answer: Answer) => void): void {
    if (this.isBusy || !this.isPossible(this.store)) return;
    this.isBusy = true;
    const settle = (show: () => void) => {
      this.isBusy = false;
      show();
      this.place.scrollIntoView({ block: "nearest" });
    };
    this.request(
      verb,
      fields,
      (answer) => settle(() => done(answer)),
      (reason) => settle(() => this.refuse(verb, reason)),
    );
    this.place.scrollIntoView({ block: "nearest" });
  }
}
