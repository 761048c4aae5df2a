// Where a run is in this page, and how to bring the user there.

import type { JupyterFrontEnd } from "@jupyterlab/application";
import type { ISessionContext } from "@jupyterlab/apputils";
import type { CodeCell } from "@jupyterlab/cells";
import { NotebookPanel } from "@jupyterlab/notebook";
import type { Session } from "@jupyterlab/services";
import type { Widget } from "@lumino/widgets";
import type { Opened } from "./model.js";
import { modelOf, WIDGET } from "./outputs.js";
import { askKernel } from "./server.js";
import { idOf, OPEN, type Target } from "./tab.js";

export function sessionOf(app: JupyterFrontEnd, kernel: string): Session.IModel | undefined {
  return [...app.serviceManager.sessions.running()].find((each) => each.kernel?.id === kernel);
}

/** Return the open notebooks and code consoles of a kernel. One that is still loading knows only its path. */
function documentsOf(app: JupyterFrontEnd, kernel: string): Widget[] {
  const path = sessionOf(app, kernel)?.path;
  return [...app.shell.widgets("main")].filter(
    ({ sessionContext: context }: Widget & { sessionContext?: ISessionContext }) =>
      context && (context.session?.kernel?.id === kernel || context.path === path),
  );
}

/** Whether the run's notebook or its own tab can be seen. */
export function isInFront(app: JupyterFrontEnd, target: Target): boolean {
  const id = idOf(target);
  if (document.getElementById(id)?.parentElement === document.body) return true; // a tab of Jupyter Notebook
  const tabs = [...app.shell.widgets("main")].filter((each) => each.id === id);
  return [...tabs, ...documentsOf(app, target.kernel)].some((each) => each.isVisible);
}

/** Show the run's console: in its notebook if that is open and has it, and otherwise in a tab. */
export async function leadTo(app: JupyterFrontEnd, target: Target): Promise<void> {
  const notebook = documentsOf(app, target.kernel).find((each) => each instanceof NotebookPanel);
  if (notebook) {
    app.shell.activateById(notebook.id);
    // If the kernel refuses, the tab says why.
    const opened = await askKernel<Opened>(target.kernel, { do: "open", run: target.run }).catch(() => null);
    if (!notebook.isVisible) return; // a cell has held up the answer, and the user has gone elsewhere
    if (opened && (await scrollToWidget(notebook, opened.model))) return;
  }
  await app.commands.execute(OPEN, target);
}

/** Return whether an output has this widget. */
async function scrollToWidget({ content }: NotebookPanel, model: string): Promise<boolean> {
  for (const [index, cell] of content.widgets.entries()) {
    if (cell.model.type !== "code") continue;
    const area = (cell as CodeCell).outputArea;
    const outputs = Array.from({ length: area.model.length }, (_, at) => area.model.get(at));
    const at = outputs.findIndex((output) => output.data[WIDGET] && modelOf(output) === model);
    if (at < 0) continue;
    content.activeCellIndex = index;
    (cell as CodeCell).outputHidden = false;
    await content.scrollToCell(cell, "start"); // a cell that is far away is not in the page before this
    area.widgets[at]?.node.scrollIntoView({ block: "start" });
    return true;
  }
  return false;
}
