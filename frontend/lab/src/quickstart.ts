// Open the quickstart, and run its cells up to the console.

import type { JupyterFrontEnd } from "@jupyterlab/application";
import { showErrorMessage } from "@jupyterlab/apputils";
import { PageConfig, PathExt } from "@jupyterlab/coreutils";
import { type INotebookTracker, NotebookActions, type NotebookPanel } from "@jupyterlab/notebook";
import type { Contents, Kernel } from "@jupyterlab/services";
import { icon } from "./dom.js";
import { messageOf, request } from "./server.js";

export const QUICKSTART = "streamweave:quickstart";
const SEEN = "streamweave-lab:quickstart";

/** What the command `streamweave-lab quickstart` puts into the page's configuration. */
type Launch = { path: string; tag: string; launch: string };

export function addQuickstart(app: JupyterFrontEnd, notebooks: INotebookTracker | null): void {
  app.commands.addCommand(QUICKSTART, {
    label: "Streamweave quickstart",
    caption: "Open a notebook with a running graph and its live console",
    icon: (args) => (args.isPalette ? undefined : icon),
    execute: (args) =>
      openCopy(app, String(args.cwd ?? "")).catch((error) =>
        showErrorMessage("The quickstart cannot be opened", messageOf(error)),
      ),
  });
  const launch = PageConfig.getOption("streamweaveQuickstart");
  if (!launch || !notebooks) return;
  runOnce(app, notebooks, JSON.parse(launch))
    .catch(reportError)
    .finally(() => document.body.setAttribute("data-streamweave-quickstart", "done"));
}

/** Open the copy in `folder`. One that exists may have been changed, so it is neither replaced nor run. */
async function openCopy(app: JupyterFrontEnd, folder: string): Promise<NotebookPanel | undefined> {
  const { contents } = app.serviceManager;
  const { name, tag, notebook } = await request<{ name: string; tag: string; notebook: object }>("quickstart");
  const files: Contents.IModel[] = (await contents.get(folder)).content;
  const path = PathExt.join(folder, name);
  const isNew = !files.some((file) => file.name.toLowerCase() === name);
  if (isNew) await request("quickstart", { folder });
  if (isNew) await contents.save(path, { type: "notebook", format: "json", content: notebook });
  const panel: NotebookPanel | undefined = await app.commands.execute("docmanager:open", { path, factory: "Notebook" });
  if (isNew && panel?.isAttached)
    kernelOf(panel)
      .then((kernel) => (kernel ? runAbove(panel, tag) : undefined))
      .catch(reportError);
  return panel;
}

/** Run the first cells once for each launch: a page that is loaded again must not start everything anew. */
async function runOnce(
  app: JupyterFrontEnd,
  notebooks: INotebookTracker,
  { path, tag, launch }: Launch,
): Promise<void> {
  await app.restored;
  const panel = await new Promise<NotebookPanel>((resolve) => {
    const look = (each: NotebookPanel) => each.context.path === path && resolve(each);
    notebooks.forEach(look);
    notebooks.widgetAdded.connect((_, each) => look(each));
  });
  const kernel = await kernelOf(panel);
  if (!kernel || localStorage.getItem(SEEN) === launch) return;
  const reply = await kernel.requestExecute({ code: "", silent: true, store_history: false }).done;
  if ((reply.content.execution_count ?? 0) > 0) return;
  localStorage.setItem(SEEN, launch);
  await runAbove(panel, tag);
}

async function kernelOf(panel: NotebookPanel): Promise<Kernel.IKernelConnection | null> {
  await Promise.all([panel.context.ready, panel.sessionContext.ready, panel.revealed]);
  return panel.sessionContext.session?.kernel ?? null;
}

async function runAbove({ content: notebook, sessionContext }: NotebookPanel, tag: string): Promise<void> {
  const end = notebook.widgets.findIndex((cell) => cell.model.getMetadata("tags")?.includes(tag));
  if (end < 1) return;
  notebook.activeCellIndex = end;
  // Not by the command, which runs the notebook that the user is looking at by now.
  await NotebookActions.runAllAbove(notebook, sessionContext);
  const last = notebook.widgets.slice(0, end).findLastIndex((cell) => cell.model.type === "code");
  if (last < 0) return;
  notebook.activeCellIndex = last;
  await notebook.scrollToItem(last, "start");
}
