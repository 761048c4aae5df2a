// The buttons, and the menu with the rare verbs. They act on the run as it is now, whichever moment is shown.

import { focusedElement } from "../../shared/shadow.js";
import { button, h, type Part, setAttribute, setText, setVisible } from "../parts/dom.js";
import { type MenuItem, menu } from "../parts/menu.js";
import type { Link } from "../run/link.js";
import type { Store } from "../run/store.js";
import { breakpointBar } from "./breakpoint.js";
import { Dialogs } from "./dialogs.js";

const ENDING = ["draining", "suspending"];

type Buttons = Part & { place: HTMLElement; outcome: HTMLElement };

export function buttons(link: Link, store: Store, openSettings: () => void): Buttons {
  const dialogs = new Dialogs(link, store);
  const bar = breakpointBar(store, dialogs);
  const stop = button("Stop now", "stop", () => dialogs.askToStop());
  const step = button("Step", "step", () => dialogs.step());
  const pause = button("Pause", "pause", () => dialogs.request(store.live.state === "paused" ? "resume" : "pause"));
  const reload = button("Reload", "reload", () =>
    store.config?.has_file ? dialogs.plan() : dialogs.explainNoFile(openSettings),
  );
  const drain = button("Drain", "drain", () => dialogs.askToDrain());
  const more = menu("More", rareVerbs(dialogs, store));
  const report = button("Report", "report", () => dialogs.report());
  step.title = "let the next item into the paused run";
  drain.title = "finish the items in flight, and end the run";
  report.title = "download one HTML file with charts, account, settings and failures";
  // The row is aligned to the right, so what comes and goes is on the left, where it moves no other button.
  const row = [stop, step, pause, reload, drain, more.opener, more.list, report];
  const element = h("div", { class: "sw-buttons", role: "group", "aria-label": "controls" }, ...row);

  const offer = (which: HTMLElement, shown: boolean, enabled = true) => {
    const hasFocus = which === focusedElement();
    // Without a place for the focus, the next key would reach the notebook.
    if (hasFocus && !(shown && enabled)) element.closest<HTMLElement>(".sw-console")?.focus({ preventScroll: true });
    setVisible(which, shown);
    setAttribute(which, "disabled", !enabled);
  };
  const update = () => {
    const { state } = store.live;
    const lives = !store.ended;
    const paused = state === "paused";
    const ending = ENDING.includes(state);
    if (store.ended || store.gone) more.close();
    setVisible(element, !store.gone);
    setText(pause, paused ? "Resume" : "Pause");
    setAttribute(
      reload,
      "title",
      store.config?.has_file ? "read the configuration's file again and show what would change" : "change settings",
    );
    offer(stop, lives && ending);
    offer(step, lives && paused);
    offer(pause, lives, paused || state === "running");
    offer(reload, lives, !ending);
    offer(drain, lives, !ending);
    offer(more.opener, lives);
    offer(report, !lives);
    more.update();
    bar.update();
    dialogs.update();
  };
  return {
    element,
    place: h("div", {}, bar.element, dialogs.place),
    outcome: dialogs.outcome,
    update,
    close: more.leave,
  };
}

function rareVerbs(dialogs: Dialogs, store: Store): MenuItem[] {
  const needsStore = (fits: (state: string) => boolean) => () => {
    const { kept, state } = store.live;
    if (!kept) return "Needs start(store=…).";
    return fits(state) ? "" : `Not while the run is ${state}.`;
  };
  return [
    {
      name: "checkpoint",
      label: "Checkpoint",
      about: "Save the state now, and go on.",
      choose: () => dialogs.checkpoint(),
      obstacle: needsStore((state) => state === "running"),
    },
    {
      name: "savepoint",
      label: "Savepoint…",
      about: "Save the state under a name, to go back to.",
      choose: () => dialogs.askForSavepoint(),
      obstacle: needsStore((state) => state === "running" || state === "paused"),
    },
    {
      name: "suspend",
      label: "Suspend…",
      about: "Save the state and end, to resume later.",
      choose: () => dialogs.askToSuspend(),
      obstacle: needsStore((state) => !ENDING.includes(state)),
    },
    {
      name: "report-so-far",
      label: "Report",
      about: "Download the run so far as one HTML file.",
      choose: () => dialogs.report(),
    },
  ];
}
