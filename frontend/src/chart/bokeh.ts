// BokehJS: the little of it that is used here, and how it comes from the kernel, once for each page.

import type { Model } from "../sink/lease.js";

/** Any model of BokehJS. Its types are not installed, because its version is that of the user's Python package. */
// biome-ignore lint/suspicious/noExplicitAny: see above
export type Part = any;

export interface Library {
  version: string;
  documents: Part[];
  embed: { embed_item(item: object, target: HTMLElement): Promise<Part> };
}

export interface Delivery {
  library?: string;
}

/** Each widget has its own copy of this module, so what they share hangs on the page. */
const page = globalThis as { swBokeh?: Map<string, Loading> };
const PATIENCE = 5000;

interface Loading {
  loaded: Promise<Library>;
  deliver(code: DataView): void;
  askedAt: number;
}

/** Return BokehJS. It is kept apart from a BokehJS of another version that the page may have. */
export async function library(model: Model<Delivery>, version: string): Promise<Library> {
  page.swBokeh ??= new Map();
  const loading = page.swBokeh.get(version) ?? begin();
  page.swBokeh.set(version, loading);
  const listener = (message: Delivery, [code]: DataView[] = []) => message.library === version && loading.deliver(code);
  model.on("msg:custom", listener);
  const ask = () => {
    if (Date.now() - loading.askedAt < PATIENCE) return;
    loading.askedAt = Date.now();
    model.send({ do: "library" });
  };
  // The widget that asked may be closed before its answer comes, so each other widget may ask once too.
  const again = setTimeout(ask, 2 * PATIENCE);
  try {
    ask();
    return await loading.loaded;
  } finally {
    clearTimeout(again);
    model.off("msg:custom", listener);
  }
}

function begin(): Loading {
  const loading = { askedAt: -Infinity } as Loading;
  loading.loaded = new Promise<DataView>((resolve) => {
    loading.deliver = resolve;
  }).then((code) => {
    loading.askedAt = Infinity;
    const root = {} as { Bokeh: Library };
    new Function(new TextDecoder().decode(code)).call(root);
    return root.Bokeh;
  });
  return loading;
}
