// The plugins. Each works without the parts of JupyterLab that Jupyter Notebook lacks.

import { ILabShell, ILayoutRestorer, type JupyterFrontEndPlugin } from "@jupyterlab/application";
import { ICommandPalette } from "@jupyterlab/apputils";
import { ILauncher } from "@jupyterlab/launcher";
import { INotebookTracker, type NotebookPanel } from "@jupyterlab/notebook";
import { ISettingRegistry } from "@jupyterlab/settingregistry";
import { IStatusBar } from "@jupyterlab/statusbar";
import { element } from "./dom.js";
import style from "./lab.css";
import { light } from "./light.js";
import { NOTIFY, Notifier } from "./notify.js";
import { watchOutputs } from "./outputs.js";
import { showIfOverlooked } from "./overlooked.js";
import { RunsPanel } from "./panel.js";
import { showPicture } from "./pictures.js";
import { addQuickstart, QUICKSTART } from "./quickstart.js";
import { Runs } from "./runs.js";
import { addBrowserTabs, addLabTabs } from "./tab.js";

const SHOW = "streamweave:show-runs";
const category = "Streamweave";

document.head.append(element("style", "style", style));

const runs: JupyterFrontEndPlugin<void> = {
  id: "streamweave-lab:runs",
  description: "Shows the runs of all kernels in a side panel, in tabs, in the status bar and in notifications.",
  autoStart: true,
  optional: [ILabShell, ILayoutRestorer, ICommandPalette, IStatusBar, ISettingRegistry],
  activate(
    app,
    lab: ILabShell | null,
    restorer: ILayoutRestorer | null,
    palette: ICommandPalette | null,
    bar: IStatusBar | null,
    registry: ISettingRegistry | null,
  ) {
    const known = new Runs();
    const panel = new RunsPanel(app, known);
    app.shell.add(panel, "left", { rank: 250 });
    restorer?.add(panel, panel.id);
    const show = () => {
      if (!panel.isVisible) app.shell.activateById(panel.id);
    };
    app.commands.addCommand(SHOW, { label: "Show Streamweave runs", execute: show });
    palette?.addItem({ command: SHOW, category });
    const item = light(known, show);
    if (lab) {
      addLabTabs(app, known, restorer);
      bar?.registerStatusItem(item.id, { item, align: "left", rank: 5 });
    } else {
      addBrowserTabs(app, known);
      app.shell.add(item, "menu", { rank: 10_500 });
    }
    // What is in front is known only when the layout has been restored.
    void Promise.all([registry?.load(runs.id), app.restored, app.serviceManager.ready]).then(([settings]) => {
      if (!settings) return;
      new Notifier(app, known, settings);
      palette?.addItem({ command: NOTIFY, category });
    });
  },
};

const pictures: JupyterFrontEndPlugin<void> = {
  id: "streamweave-lab:pictures",
  description:
    "Shows widgets that a loading page has overlooked, and the last picture of a run whose kernel has ended.",
  autoStart: true,
  optional: [INotebookTracker],
  activate(_, notebooks: INotebookTracker | null) {
    const watch = (panel: NotebookPanel) =>
      watchOutputs(panel.content, (shown) => {
        showIfOverlooked(shown, panel.sessionContext);
        showPicture(shown);
      });
    notebooks?.forEach(watch);
    notebooks?.widgetAdded.connect((_, panel) => watch(panel));
  },
};

const quickstart: JupyterFrontEndPlugin<void> = {
  id: "streamweave-lab:quickstart",
  description: "Opens the quickstart notebook.",
  autoStart: true,
  optional: [INotebookTracker, ICommandPalette, ILauncher].filter(Boolean), // a page may lack the launcher's package
  activate(app, notebooks: INotebookTracker | null, palette: ICommandPalette | null, launcher?: ILauncher | null) {
    addQuickstart(app, notebooks);
    palette?.addItem({ command: QUICKSTART, category, args: { isPalette: true } });
    launcher?.add({ command: QUICKSTART, category: "Other", rank: 1 }); // the first card gives its icon to the group
  },
};

export default [runs, pictures, quickstart];
