// The buttons. They act on the run as it is now, whichever moment is shown.

import { Dialogs } from "./dialogs.js";
import { button, h, type Part, setAttribute, setText, setVisible } from "./dom.js";
import type { Link } from "./link.js";
import type { Store } from "./store.js";

export function buttons(link: Link, store: Store): Part & { place: HTMLElement; outcome: HTMLElement } {
  const dialogs = new Dialogs(link, store);
  const pause = button("Pause", "pause", () => dialogs.request(store.live.state === "paused" ? "resume" : "pause"));
  const step = button("Step", "step", () => dialogs.step());
  const reload = button("Reload configuration", "reload", () => dialogs.plan());
  const checkpoint = button("Checkpoint", "checkpoint", () => dialogs.checkpoint());
  const savepoint = button("Savepoint", "savepoint", () => dialogs.askForSavepoint());
  const suspend = button("Suspend", "suspend", () => dialogs.askToSuspend());
  const drain = button("Drain", "drain", () => dialogs.askToDrain());
  const stop = button("Stop now", "stop", () => dialogs.askToStop());
  const report = button("Report", "report", () => dialogs.report());
  step.title = "let the next item into a paused run";
  reload.title = "read the configuration's file again and show what would change";
  savepoint.title = "save the state under a name, to go back to it later";
  report.title = "download one HTML file with charts, account, settings and failures";
  // The row is aligned to the right, so what comes and goes is on the left, where it moves no other button.
  const element = h(
    "div",
    { class: "sw-buttons", role: "group", "aria-label": "controls" },
    stop,
    pause,
    step,
    reload,
    checkpoint,
    savepoint,
    suspend,
    drain,
    report,
  );
  const update = () => {
    const { state, kept } = store.live;
    const [paused, ending] = [state === "paused", state === "draining" || state === "suspending"];
    const canReload = store.config?.rows.some(([, , source]) => source.startsWith("file ") || source === "runtime");
    const offer = (which: HTMLElement, enabled: boolean, shown = true) => {
      setVisible(which, shown && !store.ended);
      setAttribute(which, "disabled", !enabled);
    };
    setVisible(element, !store.gone);
    setText(pause, paused ? "Resume" : "Pause");
    offer(pause, paused || state === "running");
    offer(step, paused);
    offer(reload, !ending, Boolean(canReload));
    offer(checkpoint, state === "running", Boolean(kept));
    offer(savepoint, paused || state === "running", Boolean(kept));
    offer(suspend, !ending, Boolean(kept));
    offer(drain, !ending);
    offer(stop, ending, ending);
    dialogs.update();
  };
  return { element, place: dialogs.place, outcome: dialogs.outcome, update };
}
