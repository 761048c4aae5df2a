// What the buttons ask and answer. A dialog says what will be lost before anything happens.

import { button, h, setAttribute, setText } from "../parts/dom.js";
import { count, counted, duration } from "../parts/format.js";
import { sum } from "../run/frames.js";
import type { Store } from "../run/store.js";
import { DialogPlace } from "./dialog_place.js";
import { timeLimit } from "./limit.js";
import { type Account, accountOf, type Checkpoint, changesOf, type Plan, type Reload, refusalsOf } from "./reports.js";

export class Dialogs extends DialogPlace {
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
