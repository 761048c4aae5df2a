// The side panel: the runs of each kernel, with their state, figures, incidents and buttons.

import type { JupyterFrontEnd } from "@jupyterlab/application";
import { Dialog, showDialog, showErrorMessage } from "@jupyterlab/apputils";
import { Widget } from "@lumino/widgets";
import { button, element, icon, list, setText, type View } from "./dom.js";
import { NOTIFY } from "./notify.js";
import { QUICKSTART } from "./quickstart.js";
import type { Figure, KernelRuns, PanelIncident, Run, Runs, Verb } from "./runs.js";
import { askKernel, messageOf } from "./server.js";
import { OPEN, targetOf } from "./tab.js";
import { leadTo, sessionOf } from "./whereabouts.js";

const VERBS: Record<Verb, { label: string; warning?: string }> = {
  pause: { label: "Pause" },
  resume: { label: "Resume" },
  suspend: {
    label: "Suspend",
    warning: "The run writes a checkpoint and ends. To continue from there, start the graph with resume=True.",
  },
  drain: {
    label: "Drain",
    warning:
      "Sources stop, items in flight are finished and open windows close. Then the run ends, and cannot be resumed. " +
      "What is left after 30 seconds is dropped and counted.",
  },
  stop: { label: "Stop", warning: "The run ends now. Items in flight are dropped and counted for each edge." },
};

function figureView({ name }: Figure): View<Figure> {
  const value = element("strong", "value");
  const node = element("div", "figure", element("span", "quiet", name), value);
  const update = (figure: Figure) => {
    setText(value, figure.value);
    node.title = figure.detail;
  };
  return { node, update };
}

function incidentView(): View<PanelIncident> {
  const [cause, sentence] = [element("summary", "cause"), element("p", "sentence")];
  const node = element("details", "incident", cause, sentence);
  const update = ({ title, text, quiet = false }: PanelIncident) => {
    setText(cause, title);
    setText(sentence, text);
    node.toggleAttribute("data-quiet", quiet);
  };
  return { node, update };
}

/** It appears once the settings are loaded. */
function notifySwitch({ commands }: JupyterFrontEnd): HTMLElement {
  const box = Object.assign(document.createElement("input"), { type: "checkbox" });
  const words = element("span", "words");
  const label = element("label", "switch", box, words);
  const update = () => {
    label.hidden = !commands.hasCommand(NOTIFY);
    box.checked = commands.isToggled(NOTIFY);
    setText(words, commands.label(NOTIFY));
  };
  box.addEventListener("change", () => commands.execute(NOTIFY).then(update));
  commands.commandChanged.connect((_, { id }) => id === NOTIFY && update());
  update();
  return label;
}

export class RunsPanel extends Widget {
  constructor(
    private app: JupyterFrontEnd,
    private runs: Runs,
  ) {
    super({ node: element("section", "panel") });
    this.id = "streamweave-runs";
    this.node.tabIndex = -1;
    this.title.icon = icon;
    this.title.caption = "Streamweave runs";
    this.node.setAttribute("aria-label", this.title.caption);
    const kernels = element("div", "kernels");
    const sentence = element("p", "quiet");
    const quickstart = button("Open the quickstart", () => app.commands.execute(QUICKSTART));
    const empty = element("div", "empty", sentence, quickstart);
    this.node.append(element("h2", "title", this.title.caption), kernels, empty, notifySwitch(app));
    const show = list<KernelRuns>(
      kernels,
      ({ id }) => id,
      ({ id }) => this.kernelView(id),
    );
    runs.changed.connect(() => {
      show(runs.kernels);
      empty.hidden = runs.kernels.length > 0;
      quickstart.hidden = runs.problem !== "";
      setText(
        sentence,
        runs.problem ||
          "There is no run to show. Start one with graph.start(), or follow another process with sw.attach(url).",
      );
    });
  }

  protected override onAfterShow(): void {
    this.runs.watch(this, true);
  }

  protected override onAfterHide(): void {
    this.runs.watch(this, false);
  }

  private kernelView(id: string): View<KernelRuns> {
    const { sessions } = this.app.serviceManager;
    const session = () => sessionOf(this.app, id);
    if (!session()) void sessions.refreshRunning(); // another page has started it
    const name = button("", () => this.app.commands.execute("docmanager:open", { path: session()?.path }), "notebook");
    const problem = element("p", "silent");
    const rows = element("ul", "runs");
    const show = list<Run>(
      rows,
      ({ key }) => key,
      (run) => this.runView(id, run),
    );
    return {
      node: element("div", "kernel", element("h3", "place", name), problem, rows),
      update: (kernel) => {
        const found = session();
        const isNotebook = found?.type === "notebook";
        const title = isNotebook ? found.path : found?.name;
        name.title = title || `Kernel ${id.slice(0, 8)}`;
        name.toggleAttribute("disabled", !isNotebook);
        setText(name, name.title);
        setText(problem, kernel.refused ? `${kernel.refused} Its runs are shown as they were before.` : "");
        if (kernel.runs) show(kernel.runs);
      },
    };
  }

  private runView(kernel: string, listed: Run): View<Run> {
    const { key, name } = listed;
    const target = targetOf(kernel, listed);
    let late: Run["late"];
    const title = button(name, () => leadTo(this.app, target), "name");
    const figures = element("div", "figures");
    const incidents = element("div", "incidents");
    const showFigures = list(figures, (figure) => figure.name, figureView);
    const showIncidents = list(incidents, ({ id }) => id, incidentView);
    const state = element("span", "state");
    const facts = element("p", "quiet");
    const why = element("p", "why");
    const note = element("p", "note");
    title.title = `Show the console of ${name}`;
    note.setAttribute("role", "status");
    const verbs = element("span", "verbs");
    const open = button("Open in a tab", () => this.app.commands.execute(OPEN, target));
    const dismiss = button("Dismiss", () => {
      this.node.focus({ preventScroll: true }); // the button is about to go
      return this.ask(kernel, `Dismiss ${name}`, { do: "dismiss", run: key });
    });
    dismiss.title = "Remove the run from this list. Its results stay.";
    const buttons = element("div", "buttons", open, verbs, dismiss);
    buttons.setAttribute("role", "group");
    buttons.setAttribute("aria-label", name);
    // Pause and Resume are one button, so that it keeps the focus.
    const show = list<Verb>(
      verbs,
      (verb) => (verb === "resume" ? "pause" : verb),
      (first) => {
        let verb = first;
        const node = button("", () => this.press(kernel, key, name, verb, verb === "drain" ? late : null));
        return {
          node,
          update: (now) => {
            verb = now;
            setText(node, VERBS[verb].label);
          },
        };
      },
    );
    return {
      node: element("li", "run", element("div", "head", title, state), facts, figures, why, incidents, buttons, note),
      update: (run) => {
        late = run.late;
        state.dataset.tone = run.tone;
        dismiss.hidden = !run.ended;
        why.title = run.why;
        setText(state, run.word);
        setText(facts, run.facts);
        setText(why, run.why);
        setText(note, run.note);
        why.dataset.tone = run.tone;
        showFigures(run.figures ?? []);
        showIncidents(run.findings ?? []);
        show(run.verbs);
      },
    };
  }

  private async press(kernel: string, run: string, name: string, verb: Verb, late: Run["late"]): Promise<void> {
    const { label, warning } = VERBS[verb];
    let timeout: number | undefined;
    if (warning) {
      const patient = late && Dialog.okButton({ label: `${label}, and allow ${late.enough} seconds` });
      const hasty = Dialog.warnButton({ label: late ? `${label}, and drop items` : label });
      const buttons = [Dialog.cancelButton(), hasty, ...(patient ? [patient] : [])];
      const body = new Widget({ node: element("div", "question", element("p", "said", warning)) });
      if (late) body.node.prepend(element("p", "warning", late.text));
      const { button: chosen } = await showDialog({ title: `${label} ${name}?`, body, buttons, defaultButton: 0 });
      if (!chosen.accept) return;
      if (chosen.label === patient?.label) timeout = late?.enough;
    }
    await this.ask(kernel, `${label} ${name}`, { do: "press", run, verb, timeout });
  }

  private async ask(kernel: string, title: string, question: object): Promise<void> {
    try {
      await askKernel(kernel, question);
    } catch (error) {
      void showErrorMessage(title, messageOf(error));
    }
    this.runs.refresh();
  }
}
