// The console of a run in a tab of its own. It stays live when the run's notebook is closed, and moves on to the
// run that replaces it.

import type { ILayoutRestorer, JupyterFrontEnd } from "@jupyterlab/application";
import { WidgetTracker } from "@jupyterlab/apputils";
import { PageConfig, URLExt } from "@jupyterlab/coreutils";
import type { Kernel, KernelMessage } from "@jupyterlab/services";
import { Widget } from "@lumino/widgets";
import { element, icon } from "./dom.js";
import { Model, type Opened } from "./model.js";
import type { Run, Runs } from "./runs.js";
import { askKernel, messageOf, NotYet } from "./server.js";

export const OPEN = "streamweave:open-run";

export type Target = { kernel: string; run: string; name: string; series?: string };

const seriesOf = ({ series, name }: { series?: string; name: string }) => series ?? name;
export const targetOf = (kernel: string, { key, name, series }: Run): Target => ({ kernel, run: key, name, series });
export const idOf = (target: Target) => `streamweave-run-${target.kernel}-${encodeURIComponent(seriesOf(target))}`;

class RunTab extends Widget {
  private failed = false;
  private cleanups: ((() => void) | undefined)[] = [];
  /** Counts the consoles that were closed, so that a slow answer for one of them is ignored. */
  private turn = 0;

  constructor(
    private kernels: Kernel.IManager,
    private runs: Runs,
    public target: Target,
  ) {
    super({ node: element("div", "tab") });
    this.id = idOf(target);
    this.node.tabIndex = -1;
    this.node.toggleAttribute("data-sw-fill", true); // the console's drawing takes the height that is left in it
    this.title.icon = icon;
    this.title.closable = true;
    this.showRun(target);
    runs.changed.connect(this.follow, this);
  }

  /** Show the console of a run, unless it is shown already. */
  showRun(target: Target): void {
    if (this.turn > 0 && target.run === this.target.run && !this.failed) return;
    this.closeConsole();
    this.target = target;
    this.failed = false;
    this.title.label = target.name;
    this.node.replaceChildren("The console is being opened.");
    const { turn } = this;
    this.open(turn).catch((error) => {
      if (turn !== this.turn) return;
      this.closeConsole();
      this.failed = true;
      if (error instanceof NotYet) this.showRun(target);
      this.node.replaceChildren(messageOf(error));
    });
  }

  override dispose(): void {
    this.closeConsole();
    this.runs.watch(this, false);
    super.dispose();
  }

  protected override onAfterAttach(): void {
    this.runs.watch(this, this.isVisible);
  }

  protected override onAfterShow(): void {
    this.runs.watch(this, true);
  }

  protected override onAfterHide(): void {
    this.runs.watch(this, false);
  }

  protected override onCloseRequest(): void {
    this.dispose();
  }

  protected override onActivateRequest(): void {
    this.node.focus();
  }

  private follow(): void {
    const { target } = this;
    const listed = this.runs.kernels.find(({ id }) => id === target.kernel)?.runs ?? [];
    if (listed.some(({ key }) => key === target.run)) return;
    const next = listed.find((run) => seriesOf(run) === seriesOf(target));
    if (next) this.showRun({ ...target, run: next.key, name: next.name });
  }

  private closeConsole(): void {
    this.turn += 1;
    for (const cleanup of this.cleanups.splice(0).reverse()) cleanup?.();
  }

  private async open(turn: number): Promise<void> {
    const { kernels } = this;
    const found = await kernels.findById(this.target.kernel);
    if (!found) throw new Error("The kernel of this run has ended.");
    if (turn !== this.turn) return;
    // A connection that handles comms would close those of the notebook's widgets.
    const kernel = kernels.connectTo({ model: found, handleComms: false });
    this.cleanups.push(() => kernel.dispose());
    await listening(kernel);
    // A short run may end while its console is being opened, and says so only once.
    const early: KernelMessage.IIOPubMessage[] = [];
    const keep = (_: unknown, message: KernelMessage.IIOPubMessage) => early.push(message);
    kernel.iopubMessage.connect(keep);
    const opened = await askKernel<Opened>(kernel.id, { do: "open", run: this.target.run });
    // The module is the kernel's own, as in a cell: the server may have another version of the package.
    const url = URL.createObjectURL(new Blob([String(opened.state._esm)], { type: "text/javascript" }));
    const widget = (await import(url).finally(() => URL.revokeObjectURL(url))).default();
    if (turn !== this.turn) return;
    const model = new Model(kernel, opened);
    this.node.replaceChildren(element("style", "style", String(opened.state._css)));
    this.cleanups.push(widget.initialize({ model }), widget.render({ model, el: this.node }));
    kernel.iopubMessage.disconnect(keep);
    for (const message of early.splice(0)) model.receive(message);
  }
}

/** Wait until a new connection misses no message. An answer shows that, but a kernel gives none while a cell runs. */
function listening(kernel: Kernel.IKernelConnection): Promise<unknown> {
  return new Promise((resolve) => {
    void kernel.info.then(resolve);
    kernel.connectionStatusChanged.connect((_, status) => status === "connected" && setTimeout(resolve, 1000));
  });
}

/** Open runs in JupyterLab's main area, and again when the page is reloaded. */
export function addLabTabs(app: JupyterFrontEnd, runs: Runs, restorer: ILayoutRestorer | null): void {
  const tabs = new WidgetTracker<RunTab>({ namespace: "streamweave-runs" });
  app.commands.addCommand(OPEN, {
    execute: (args) => {
      let tab = tabs.find((each) => each.id === idOf(args as Target));
      if (tab) tab.showRun(args as Target);
      else {
        tab = new RunTab(app.serviceManager.kernels, runs, args as Target);
        app.shell.add(tab, "main");
        void tabs.add(tab);
      }
      app.shell.activateById(tab.id);
    },
  });
  void restorer?.restore(tabs, { command: OPEN, args: (tab) => tab.target, name: (tab) => tab.id });
}

/** Open runs in tabs of the browser, because a page of Jupyter Notebook shows one document. */
export function addBrowserTabs(app: JupyterFrontEnd, runs: Runs): void {
  app.commands.addCommand(OPEN, {
    execute: (args) => {
      const { kernel, run, name } = args as Target;
      const query = new URLSearchParams({ streamweave: run, kernel, name, series: seriesOf(args as Target) });
      window.open(`${URLExt.join(PageConfig.getBaseUrl(), "tree")}?${query}`);
    },
  });
  const { streamweave: run, kernel, name, series } = Object.fromEntries(new URLSearchParams(location.search));
  if (!run || !kernel) return;
  const tab = new RunTab(app.serviceManager.kernels, runs, { kernel, run, name, series });
  tab.addClass("jp-ThemedContainer");
  tab.node.setAttribute("role", "main");
  Widget.attach(tab, document.body);
  app.shell.node.style.display = "none"; // `hide()` would be undone when the application starts
  void app.restored.then(() => {
    document.title = name;
  });
}
