// Find the outputs of a notebook that show a widget.

import type { Cell, CodeCell } from "@jupyterlab/cells";
import type { Notebook } from "@jupyterlab/notebook";
import type { IOutputModel, IRenderMime } from "@jupyterlab/rendermime";
import type { Panel, Widget } from "@lumino/widgets";

export const WIDGET = "application/vnd.jupyter.widget-view+json";

export interface WidgetOutput {
  renderer: IRenderMime.IRenderer;
  output: IOutputModel;
  area: CodeCell["outputArea"];
}

export function modelOf({ data }: IOutputModel): string {
  return String((data[WIDGET] as { model_id?: string }).model_id);
}

/** Call `found` once for each such output, now and later. */
export function watchOutputs(notebook: Notebook, found: (shown: WidgetOutput) => void): void {
  const watched = new WeakSet<Widget>();
  const watchCell = (cell: Cell) => {
    if (cell.isDisposed || cell.model.type !== "code" || watched.has(cell)) return;
    watched.add(cell);
    const area = (cell as CodeCell).outputArea;
    const look = () => {
      if (area.isDisposed) return;
      area.widgets.forEach((row, at) => {
        const output = area.model.get(at);
        const renderer = (row as Panel).widgets?.find((each): each is IRenderMime.IRenderer => "renderModel" in each);
        if (!output?.data[WIDGET] || !renderer || watched.has(renderer)) return;
        watched.add(renderer);
        found({ renderer, output, area });
      });
    };
    area.model.changed.connect(() => queueMicrotask(look), area);
    look();
  };
  const look = () => queueMicrotask(() => notebook.widgets.forEach(watchCell));
  notebook.model?.cells.changed.connect(look, notebook);
  look();
}
