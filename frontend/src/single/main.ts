// A single widget. It has no components and gets no frames: it asks the console of its run to draw one part in its place.
// So a page loads the console's module once for each run, and decodes each frame once.

import { announce, keepReceiving, type Managed } from "../shared/comm.js";

interface Model {
  get(name: "_console" | "_shows"): string;
  on(event: string, listener: () => void): void;
  send(message: object): void;
}

interface Place {
  el: HTMLElement;
  /** It is aborted when the view is to be removed. */
  signal: AbortSignal;
}

/** The interface of anywidget for showing one widget inside another. */
interface Host {
  getWidget(reference: string): Promise<{ render(place: Place): Promise<void> }>;
}

function render({ model, el, signal, host }: Place & { model: Model; host: Host }): () => void {
  let shown = new AbortController();
  const show = async () => {
    shown.abort();
    shown = new AbortController();
    const until = AbortSignal.any([signal, shown.signal]);
    try {
      const whole = await host.getWidget(model.get("_console"));
      if (until.aborted) return;
      el.replaceChildren();
      await whole.render({ el, signal: until });
    } catch (error) {
      if (!until.aborted) el.textContent = `This widget cannot be shown. Run its cell again. (${error})`;
    }
  };
  el.dataset.single = model.get("_shows");
  model.on("change:_console", show);
  void show();
  return announce(model);
}

export default { initialize: ({ model }: { model: Managed }) => void keepReceiving(model), render };
