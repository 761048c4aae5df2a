// A place for one dialog at a time, which also shows how far a request to the kernel has come.

import "./dialogs.css";
import { focusedElement } from "../../shared/shadow.js";
import { button, type Child, h, setAttribute, setText } from "../parts/dom.js";
import type { Link } from "../run/link.js";
import type { Answer, Fields } from "../run/messages.js";
import type { Store } from "../run/store.js";

const SLOW = 400; // milliseconds without an answer after which a request is shown as queued
const OVERLOOKED = 2; // seconds after a click; a kernel that still sends then, and does not answer, holds clicks back

export type Verb = keyof typeof WORDS;

export class DialogPlace {
  readonly place = h("div");
  /** Next to the buttons, for short answers. */
  readonly outcome = h("span", {
    class: "sw-outcome sw-short",
    role: "status",
    onpointermove: (): void => setAttribute(this.outcome, "title", this.outcome.textContent),
  });
  protected live: (() => void) | null = null;
  /** Closes the dialog if it asks something that only a living run can do. */
  protected withdraw: (() => void) | null = null;
  private opener: HTMLElement | null = null;
  private timer?: ReturnType<typeof setInterval>;

  constructor(
    protected readonly link: Link,
    protected readonly store: Store,
  ) {}

  update() {
    if (this.store.ended) this.withdraw?.();
    this.live?.();
  }

  protected open(title: string, ...content: Child[]) {
    this.live = this.withdraw = null;
    const focused = focusedElement() as HTMLElement | null;
    const within = this.place.contains(focused); // the focused element is about to go, and the focus must stay in the console
    if (!within) this.opener = focused?.closest(".sw-console") ? focused : null;
    const close = () => {
      this.place.closest<HTMLElement>(".sw-console")?.focus({ preventScroll: true }); // in case the opener is gone
      this.place.replaceChildren();
      this.live = this.withdraw = null;
      this.opener?.focus();
    };
    const dialog = h(
      "div",
      { class: "sw-matter", role: "group", tabindex: -1, "aria-label": title },
      h("h3", {}, title),
      ...content,
    );
    dialog.addEventListener("keydown", (event) => event.key === "Escape" && close());
    this.place.replaceChildren(dialog);
    if (within) dialog.focus();
    return { dialog, close };
  }

  // A dialog that asks before it acts. It goes when the run ends, and moves the focus only if it had it.
  protected ask(title: string, ...content: Child[]) {
    const opened = this.open(title, ...content);
    this.withdraw = () => {
      if (opened.dialog.contains(focusedElement())) opened.close();
      else opened.dialog.remove();
      this.live = this.withdraw = null;
    };
    return opened;
  }

  protected tell(title: string, sentence: string, ...more: Child[]) {
    const { dialog, close } = this.open(title, h("p", { role: "status", "aria-live": "polite" }, sentence), ...more);
    dialog.append(h("p", { class: "sw-row" }, button("Close", "close", close)));
  }

  protected refuse(verb: Verb, reason: string) {
    this.tell(TITLES[verb], reason);
  }

  // Send a request to the kernel, and show how far it has come.
  request(
    verb: Verb,
    more: Fields = {},
    done?: (answer: Answer, buffers: DataView[]) => void,
    refused = (reason: string) => this.refuse(verb, reason),
  ) {
    if (verb !== "report") this.store.goTo(null); // its effect should be seen
    const waiting = h("p", { role: "status", "aria-live": "polite" }, `Asked to ${WORDS[verb]}.`);
    const brief = BRIEF.has(verb); // shown next to the buttons, so that nothing below moves
    const place = brief ? this.outcome : waiting;
    let queued = false;
    const askedAt = performance.now();
    const timer = setInterval(
      () => (place.isConnected ? setText(place, this.lateWord(verb, brief, queued, askedAt)) : clearInterval(timer)),
      SLOW,
    );
    clearInterval(this.timer);
    this.timer = timer;
    setText(this.outcome, "");
    if (brief) this.place.replaceChildren();
    const { dialog, close } = brief
      ? { dialog: waiting, close: () => setText(this.outcome, "") }
      : this.open(TITLES[verb], waiting);
    this.link.request(verb, more, (answer, buffers) => {
      queued = answer.stage === "queued";
      if (queued) return;
      clearInterval(timer);
      if (answer.stage === "refused") refused(answer.reason ?? "");
      else if (done) done(answer, buffers);
      else if (brief || dialog.isConnected) close();
    });
  }

  // The kernel may queue a request while a cell blocks the run. Then there are no frames, which shows that it is busy.
  private lateWord(verb: Verb, brief: boolean, queued: boolean, askedAt: number) {
    if (verb === "report") return "The report is being written.";
    const lastFrameAfter = (performance.now() - askedAt) / 1000 - this.store.silence();
    if (!queued && lastFrameAfter > OVERLOOKED) {
      const why =
        "this kernel takes no clicks while a cell awaits. Interrupt that cell, or install ipykernel 7.4. " +
        "In JupyterLite, wait for the cell or restart the kernel.";
      return `${TITLES[verb]} must wait: ${why}`;
    }
    if (!queued || this.store.silence() > 1) {
      return brief
        ? `${TITLES[verb]}: queued, the kernel is busy.`
        : `Queued: the kernel is busy. It will ${WORDS[verb]} as soon as the cell that blocks it ends.`;
    }
    const { waiting } = this.store.live; // the strip has the numbers, which change too often to be read out
    if (waiting?.drops) return `The time will be up before ${waiting.node} has finished: items will be dropped.`;
    if (waiting) return `Waiting for ${waiting.node} to finish the items in flight.`;
    return UNDER_WAY[verb] ?? `Queued: the run is about to ${WORDS[verb]}.`;
  }
}

const BRIEF = new Set(["pause", "resume", "step", "checkpoint", "report", "remove_breakpoint"]);
const WORDS = {
  report: "write a report",
  drain: "drain",
  suspend: "suspend",
  checkpoint: "write a checkpoint",
  savepoint: "write a savepoint",
  step: "step",
  stop: "stop",
  pause: "pause",
  resume: "resume",
  remove_breakpoint: "remove the breakpoint",
  "reload-plan": "read the configuration",
  "reload-apply": "reload",
  reprocess: "reprocess dead letters",
  discard: "discard dead letters",
  set_aside: "set the hanging calls aside",
  "back-plan": "work out what going back would do",
  go_back: "go back",
};
const TITLES = {
  report: "Report",
  drain: "Drain",
  suspend: "Suspend",
  checkpoint: "Checkpoint",
  savepoint: "Savepoint",
  step: "Step",
  stop: "Stop",
  pause: "Pause",
  resume: "Resume",
  remove_breakpoint: "Remove breakpoint",
  "reload-plan": "Reload configuration",
  "reload-apply": "Reload configuration",
  reprocess: "Reprocess",
  discard: "Discard",
  set_aside: "Set aside",
  "back-plan": "Go back",
  go_back: "Go back",
};
const UNDER_WAY: Partial<Record<Verb, string>> = {
  drain: "Draining: items in flight are being finished.",
  reprocess: "Reprocessing: the items are passing through the graph again.",
  "back-plan": "Trying the saved state, and asking the sources. Nothing changes yet.",
  go_back: "Going back: this run ends, and a new one begins.",
};
