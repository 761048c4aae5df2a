// Show a widget that the widget manager has overlooked while the page was loading.
//
// `get_model` of jupyterlab_widgets 3.0.17 looks for a model every 100 ms for 2 s, but not after its last pause. If the
// kernel's widgets arrive in that pause, the output says "model not found" for good. A busy page makes the pause longer.

import type { ISessionContext } from "@jupyterlab/apputils";
import { modelOf, type WidgetOutput } from "./outputs.js";

/** Render an output once more if it reports a missing model that the page has. */
export function showIfOverlooked({ renderer, output }: WidgetOutput, context: ISessionContext): void {
  const { node } = renderer;
  const observer = new MutationObserver(() => {
    const missed = node.childElementCount === 0 && node.textContent?.endsWith("model not found");
    if (!missed || !context.session?.kernel?.hasComm(modelOf(output))) return;
    observer.disconnect();
    renderer.removeClass("jupyter-widgets"); // the style of the error
    void renderer.renderModel(output);
  });
  observer.observe(node, { childList: true });
  renderer.disposed.connect(() => observer.disconnect());
}
