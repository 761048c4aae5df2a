// Keep the form of an editor as new as the run is. A frame asks for it again only if the configuration has changed.

import type { Link } from "../run/link.js";
import type { Store } from "../run/store.js";
import { Editor } from "./editor.js";

/** `show` draws the form. Its `obstacle` says why the run takes no change now; "" if it does. */
export function following(link: Link, store: Store, show: (obstacle: string) => void) {
  let outdated = true;
  let config = store.config;
  let obstacle = "";
  const draw = () => {
    if (store.gone) editor.pending = null; // no answer will come
    if (store.ended) editor.draft.clear(); // the fields show what the run really had
    show(obstacle);
  };
  const editor = new Editor((verb, options, onReply) => link.request(verb, options, onReply), draw);
  const update = () => {
    const now = obstacleOf(store);
    if (!outdated && config === store.config && obstacle === now) return;
    outdated = false;
    config = store.config;
    obstacle = now;
    if (!store.gone) editor.refresh();
    draw();
  };
  const close = link.onContent((content) => {
    outdated ||= "settings_changed" in content;
  });
  return { editor, draw, update, close };
}

function obstacleOf({ ended, gone, live }: Store): string {
  if (ended) return "The run has ended. These were its last settings.";
  if (gone) return "The kernel is gone. These are the last known settings.";
  if (live.stale !== null) return "The process does not answer. These are the last known settings.";
  if (live.state === "paused") return "The run is paused. Resume it to apply a change.";
  return live.state === "running" ? "" : `The run is ${live.state}. Settings can change only while it runs.`;
}
