// Show the last picture of a console or a table wherever its widget cannot be shown.

import type { IOutputModel, IRenderMimeRegistry } from "@jupyterlab/rendermime";
import { element } from "./dom.js";
import { modelOf, WIDGET, type WidgetOutput } from "./outputs.js";
import { request } from "./server.js";

const CONSOLE = /^(run of graph|<console of run) ['"]/;
const PATIENCE = 2000; // without a kernel, a widget says for ever that it is loading

function isOurs({ data, metadata }: IOutputModel): boolean {
  return "streamweave" in metadata || CONSOLE.test(String(data["text/plain"]));
}

/** Put the picture in the place of a renderer while it has no widget. */
export function showPicture({ renderer, output, area }: WidgetOutput): void {
  if (!isOurs(output)) return;
  const { rendermime } = area;
  const isNew = Boolean(area.future); // this page ran the cell
  const { node } = renderer;
  const isWidget = rendermime.preferredMimeType(output.data, output.trusted ? "any" : "ensure") === WIDGET;
  let picture: HTMLElement | undefined;
  let waited = false;
  const isMissing = () => {
    if (!isWidget) return true;
    if (node.childElementCount > 0) return false;
    if (node.textContent?.startsWith("Error")) return true;
    return waited && !isNew;
  };
  const look = () => {
    const missing = isMissing();
    node.toggleAttribute("data-sw-replaced", missing);
    if (!missing) return picture?.remove();
    picture ??= pictureOf(output, rendermime);
    node.after(picture);
  };
  const observer = new MutationObserver(look);
  observer.observe(node, { childList: true });
  const timer = setTimeout(() => {
    waited = true;
    look();
  }, PATIENCE);
  renderer.disposed.connect(() => {
    clearTimeout(timer);
    observer.disconnect();
    picture?.remove();
  });
  look();
}

function pictureOf(output: IOutputModel, rendermime: IRenderMimeRegistry): HTMLElement {
  const { data, metadata } = output;
  const html = rendermime.createRenderer("text/html");
  // A picture is never trusted, so JupyterLab removes any script from it.
  const show = (text: unknown) =>
    html.renderModel(rendermime.createModel({ data: { "text/html": String(text) }, trusted: false }));
  void show((metadata.streamweave as { picture?: string } | undefined)?.picture ?? data["text/html"] ?? "");
  const model = modelOf(output);
  if (/^[0-9a-f]{32}$/.test(model)) {
    request<{ picture: string | null }>(`pictures/${model}`).then(
      ({ picture }) => (picture ? show(picture) : undefined),
      () => undefined, // the saved picture stays, and the side panel says what is wrong with the server
    );
  }
  const picture = element(
    "div",
    "picture",
    element("p", "quiet", "This is a saved picture. Run the cell to see it live."),
    html.node,
  );
  picture.classList.add("jp-OutputArea-output");
  return picture;
}
