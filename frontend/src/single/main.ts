// A single widget. It has no components and gets no frames: it asks the console of its run to draw one part in its place.
// So a page loads the console's module once for each run, and decodes each frame once.

import { announce, keepReceiving, type Managed } from "../shared/comm.js";
import { drawingOf } from "../shared/drawing.js";

interface Model {
  get(name: "_console" | "_shows"): string;
  on(event: string, listener: () => void): void;
  off(event: string, listener: () => void): void;
  send(message: object): void;
}

interface Host {
  getWidget(reference: string): Promise<{ render(place: { el: HTMLElement; signal: AbortSignal }): Promise<void> }>;
}

function render({ model, el, host }: { model: Model & Managed; el: HTMLElement; host?: Host }): () => void {
  let shown = new AbortController();
  const show = async () => {
    shown.abort();
    shown = new AbortController();
    const until = shown.signal;
    try {
      if (host && el.getRootNode() instanceof ShadowRoot) {
        // Only the host can bring the console's styles here. marimo also loads a console only when it is asked for.
        const console = await host.getWidget(model.get("_console").replace("IPY_MODEL_", "anywidget:"));
        return await console.render({ el, signal: until });
      }
      const draw = await drawingOf(model, model.get("_console"));
      if (until.aborted) return;
      el.replaceChildren();
      until.addEventListener("abort", draw(el));
    } catch (error) {
      if (!until.aborted) el.textContent = `This widget cannot be shown. Run its cell again. (${error})`;
    }
  };
  el.dataset.single = model.get("_shows");
  model.on("change:_console", show);
  void show();
  const leave = announce(model);
  return () => {
    model.off("change:_console", show);
    shown.abort();
    leave();
  };
}

export default { initialize: ({ model }: { model: Managed }) => void keepReceiving(model), render };
