// What the buttons ask and answer. A dialog says what will be lost before anything happens.

import "./dialogs.css";
import { button, type Child, h, setAttribute, setText } from "../parts/dom.js";
import { count, counted, duration } from "../parts/format.js";
import { sum } from "../run/frames.js";
import type { Link } from "../run/link.js";
import type { Answer, Fields } from "../run/messages.js";
import type { Store } from "../run/store.js";
import { timeLimit } from "./limit.js";
import { type Account, accountOf, type Checkpoint, changesOf, type Plan, type Reload, refusalsOf } from "./reports.js";

const SLOW = 400; // milliseconds without an answer after which a request is shown as queued
const OVERLOOKED = 2; // seconds after a click; a kernel that still sends then, and does not answer, holds clicks back

type Verb = keyof typeof WORDS;

export class Dialogs {
  /** Below the strip, for one dialog at a time. */
  readonly place = h("div");
  /** Next to the buttons, for short answers. */
  readonly outcome = h("span", {
    class: "sw-outcome sw-short",
    role: "status",
    onpointermove: (): void => setAttribute(this.outcome, "title", this.outcome.textContent),
  });
  private live: (() => void) | null = null;
  /** Closes the dialog if it asks something that only a living run can do. */
  private withdraw: (() => void) | null = null;
  private opener: HTMLElement | null = null;
  private timer?: ReturnType<typeof setInterval>;

  constructor(
    private readonly link: Link,
    private readonly store: Store,
  ) {}

  update() {
    if (this.store.ended) this.withdraw?.();
    this.live?.();
  }

  private open(title: string, ...content: Child[]) {
    this.live = this.withdraw = null;
    const focused = document.activeElement as HTMLElement | null;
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
  private ask(title: string, ...content: Child[]) {
    const opened = this.open(title, ...content);
    this.withdraw = () => {
      if (opened.dialog.contains(document.activeElement)) opened.close();
      else opened.dialog.remove();
      this.live = this.withdraw = null;
    };
    return opened;
  }

  private tell(title: string, sentence: string, ...more: Child[]) {
    const { dialog, close } = this.open(title, h("p", { role: "status", "aria-live": "polite" }, sentence), ...more);
    dialog.append(h("p", { class: "sw-row" }, button("Close", "close", close)));
  }

  // Send a request to the kernel, and show how far it has come.
  request(
    verb: Verb,
    more: Fields = {},
    done?: (answer: Answer, buffers: DataView[]) => void,
    refused = (reason: string) => this.tell(TITLES[verb], reason),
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
    return verb === "drain"
      ? "Draining: items in flight are being finished."
      : `Queued: the run is about to ${WORDS[verb]}.`;
  }

  askToDrain() {
    const lost = h("p", {});
    const limit = timeLimit(this.store, "With this limit, items would be dropped.");
    const { dialog, close } = this.ask(
      `Drain ${this.store.topology.graph}?`,
      h(
        "p",
        {},
        "Sources stop. Items in flight are finished, open windows close and sinks flush; then the run ends. It cannot be resumed.",
      ),
      limit.element,
      lost,
    );
    const now = button(
      "Drain",
      "drain-now",
      () =>
        this.request("drain", { timeout: limit.seconds() }, ({ report }) => this.account(drainTitle(report), report)),
      "sw-danger",
    );
    const cancel = button("Cancel", "cancel", close);
    dialog.append(h("p", { class: "sw-row" }, now, cancel));
    this.live = () => {
      limit.update();
      setText(
        lost,
        `If that is not enough time, the run stops, and what is left is dropped and counted for each edge. ${inFlight(this.store)}`,
      );
    };
    this.live();
    cancel.focus();
  }

  askToSuspend() {
    // Only "may": the estimate is that of a drain, which also sends the results of open windows.
    const limit = timeLimit(this.store, "With this limit, the run may stop without a checkpoint.");
    const { dialog, close } = this.ask(
      `Suspend ${this.store.topology.graph}?`,
      h(
        "p",
        {},
        "Sources stop and items in flight are finished. Open windows are saved in a checkpoint, and the run ends. To continue from there, start the graph with resume=True.",
      ),
      limit.element,
    );
    const now = button(
      "Suspend",
      "suspend-now",
      () => this.request("suspend", { timeout: limit.seconds() }, ({ report }) => this.kept(report)),
      "sw-primary",
    );
    const cancel = button("Cancel", "cancel", close);
    dialog.append(h("p", { class: "sw-row" }, now, cancel));
    this.live = limit.update;
    this.live();
    cancel.focus();
  }

  checkpoint() {
    this.request("checkpoint", {}, ({ report }) => {
      if (report.committed)
        setText(this.outcome, `Checkpoint ${report.id} was written in ${duration(report.seconds)}.`);
      else this.kept(report);
    });
  }

  askForSavepoint(name = "", refusal = "") {
    const input = h("input", { type: "text", class: "sw-input sw-savepoint", value: name, placeholder: "before-1.5" });
    const { dialog, close } = this.ask(
      `Savepoint of ${this.store.topology.graph}`,
      h("p", {}, "The state of the whole run is saved under a name, and stays in the store until you delete it."),
      refusal ? h("p", { class: "sw-warning", "data-trouble": true, role: "alert" }, `Not saved: ${refusal}.`) : null,
    );
    // The request replaces this dialog, so a second press finds no button.
    const save = () => {
      const name = input.value.trim();
      if (!name || !dialog.isConnected) return input.focus();
      const saved = `To go back to it, start the graph with resume="${name}".`;
      this.request(
        "savepoint",
        { name },
        () => this.tell(`Savepoint ${name} is saved`, saved),
        (reason) => this.askForSavepoint(name, reason),
      );
    };
    input.addEventListener("keydown", (event) => event.key === "Enter" && save());
    const now = button("Save", "savepoint-now", save, "sw-primary");
    const cancel = button("Cancel", "cancel", close);
    dialog.append(h("p", { class: "sw-row" }, h("label", {}, "Name ", input), now, cancel));
    input.focus();
  }

  step() {
    this.request("step", {}, ({ report }) => {
      const { items = 0, ended_by: early } = report;
      setText(this.outcome, `The step processed ${counted(items, "item")}${early ? `: ${early}` : ""}.`);
      this.store.stepped(report);
    });
  }

  report() {
    this.request("report", {}, ({ name }, [html]) => {
      const href = URL.createObjectURL(new Blob([html as DataView<ArrayBuffer>], { type: "text/html" }));
      h("a", { href, download: name }).click();
      setTimeout(() => URL.revokeObjectURL(href), 60_000); // the browser may first ask where to save it
      setText(this.outcome, "");
    });
  }

  private kept({ committed, id, seconds, problem, losses, lost }: Checkpoint) {
    const { sentence, left } = accountOf({ complete: false, seconds, losses, lost });
    const account = lost ? h("p", {}, sentence) : null;
    if (committed)
      return this.tell(
        "Suspended",
        `Checkpoint ${id} was written in ${duration(seconds)}. To continue from there, start the graph with resume=True.`,
        account,
        left,
      );
    this.tell("No checkpoint", `${problem}.`, account, left);
  }

  askToStop() {
    const lost = h("p", {});
    const { dialog, close } = this.ask(`Stop ${this.store.topology.graph} now?`, lost);
    const cancel = button("Cancel", "cancel", close);
    dialog.append(
      h(
        "p",
        { class: "sw-row" },
        button(
          "Stop now",
          "stop-now",
          () => this.request("stop", {}, ({ report }) => this.account("Stopped", report)),
          "sw-danger",
        ),
        cancel,
      ),
    );
    this.live = () => setText(lost, `Items in flight are dropped and counted for each edge. ${inFlight(this.store)}`);
    this.live();
    cancel.focus();
  }

  private account(title: string, report: Account) {
    const { sentence, left } = accountOf(report);
    this.tell(title, sentence, left);
  }

  plan() {
    this.request("reload-plan", {}, ({ report }) => this.showPlan(report));
  }

  // What Reload leads to in a run that has read no file.
  explainNoFile(openSettings: () => void) {
    const { dialog, close } = this.ask(
      "This run has no file to reload",
      h("p", {}, "Under Settings you can change it while it runs, also arguments such as concurrency and lag."),
      h(
        "p",
        {},
        "To keep them in a file, start the graph with ",
        h("code", {}, 'start("settings.toml")'),
        ". Reload then shows what you have edited there, and applies it.",
      ),
    );
    const go = () => {
      close();
      openSettings();
    };
    const settings = button("Open Settings", "open-settings", go, "sw-primary");
    dialog.append(h("p", { class: "sw-row" }, settings, button("Close", "close", close)));
    settings.focus();
  }

  private showPlan({ changes, refused, notes = [] }: Plan, again = false) {
    const news = again
      ? h("p", { class: "sw-loud" }, "The file has changed since its changes were shown: nothing was applied.")
      : null;
    const hidden = notes.map((note) => h("p", {}, note));
    if (refused.length)
      return this.tell(
        "Reload refused",
        "The active configuration stays.",
        news,
        changesOf(changes),
        refusalsOf(refused),
      );
    if (!changes.length) return this.tell("Reload configuration", unchangedText(again, notes.length > 0), ...hidden);
    const { dialog, close } = this.ask(
      "Reload configuration",
      news,
      h(
        "p",
        {},
        again ? "This would change now:" : "This would change, between two items, in the whole graph at once:",
      ),
      changesOf(changes),
      ...hidden,
    );
    const apply = button(
      "Apply",
      "apply",
      () => this.request("reload-apply", {}, ({ report }) => this.reloaded(report)),
      "sw-primary",
    );
    const cancel = button("Cancel", "cancel", close);
    const why = h("span", { role: "status", "aria-live": "polite" });
    dialog.append(h("p", { class: "sw-row" }, apply, cancel, why));
    this.live = () => {
      const paused = this.store.live.state === "paused"; // a new configuration travels through the graph with the items
      setAttribute(apply, "disabled", paused);
      setText(why, paused ? "The run is paused; resume it first." : "");
    };
    this.live();
    (apply.disabled ? cancel : apply).focus();
  }

  private reloaded(report: Reload) {
    if (report.applied === undefined)
      this.showPlan(report, true); // the file has changed since its changes were shown
    else if (report.applied)
      this.tell(
        "Configuration reloaded",
        `Version ${report.version} is active since epoch ${report.epoch}.`,
        changesOf(report.changes, ["Before", "Now"]),
      );
    else this.tell("Reload refused", `Version ${report.version} stays active.`, refusalsOf(report.refused));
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
};

function inFlight(store: Store): string {
  const now = store.timeline.recent.at(-1);
  const queued = sum(now?.queued);
  const held = sum(now?.held);
  return queued + held
    ? `In flight now: ${counted(queued + held, "item")} (${count(queued)} on edges, ${count(held)} kept in nodes).`
    : "Nothing is in flight now.";
}

function drainTitle({ complete, losses, held_by: holders }: Account): string {
  if (complete !== false) return "Drained";
  if (holders?.length) return "The drain ran out of time";
  const causes = new Set(losses?.map(({ cause }) => cause));
  const lostOnlyPipes = causes.has("pipe") && !causes.has("end");
  return lostOnlyPipes ? "Drained" : "The drain was cut short by Stop";
}

function unchangedText(again: boolean, hasNotes: boolean): string {
  if (again) return "The file has changed since its changes were shown: it now matches the active configuration.";
  return hasNotes ? "Nothing would change." : "Nothing has changed in the configuration's file.";
}
