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

function render({ model, el }: { model: Model & Managed; el: HTMLElement }): () => void {
  let shown = new AbortController();
  const show = async () => {
    shown.abort();
    shown = new AbortController();
    const until = shown.signal;
    try {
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
