// The tab Settings: a form made from the graph's Config. A frame redraws nothing in it but the progress of a change.

import "./settings.css";
import { h, type Part, setText, setVisible } from "../dom.js";
import type { Link } from "../link.js";
import type { Store } from "../store.js";
import { Editor } from "./editor.js";
import { fieldList } from "./fields.js";
import { review } from "./review.js";

export function settingsPanel(link: Link, store: Store): Part {
  const editor = new Editor((verb, options, onReply) => link.request(verb, options, onReply), draw);
  const [fields, side] = [fieldList(editor.draft, draw), review(editor, draw)];
  const note = h("p", { class: "sw-soft" });
  const known = h("div");
  const columns = h("div", { class: "sw-set-columns", hidden: true }, fields.element, side.element);
  let [outdated, config, obstacle] = [true, store.config, ""];

  function draw() {
    const { form, unreadable } = editor;
    if (store.gone) editor.pending = null; // no answer will come
    if (store.ended) editor.draft.clear(); // the fields show what the run really had
    const said = unreadable ? `The settings cannot be read: ${unreadable}` : (form?.note ?? obstacle);
    setText(note, config ? said : "This run has no settings. Pass a Config to start() to change them here.");
    // Without a kernel no form comes, but the values are known.
    const rows = form ? [] : (config?.rows ?? []);
    known.replaceChildren(...rows.map(([name, value]) => h("p", {}, `${name} = `, h("code", {}, value))));
    setVisible(columns, Boolean(form && config));
    if (!form) return;
    fields.show(form, store.ended);
    side.show(form, obstacle);
  }

  const update = () => {
    const now = obstacleOf(store);
    if (outdated || config !== store.config || obstacle !== now) {
      [outdated, config, obstacle] = [false, store.config, now];
      if (config && !store.gone) editor.refresh();
      draw();
    }
    side.tick();
    side.wait(store.live.waiting?.text);
  };
  const close = link.onContent((content) => {
    outdated ||= "settings_changed" in content;
  });
  return { element: h("div", { class: "sw-settings" }, note, known, columns), update, close };
}

// Return why the run takes no change now; "" if it does.
function obstacleOf({ ended, gone, live }: Store): string {
  if (ended) return "The run has ended. These were its last settings.";
  if (gone) return "The kernel is gone. These are the last known settings.";
  if (live.stale !== null) return "The process does not answer. These are the last known settings.";
  if (live.state === "paused") return "The run is paused. Resume it to apply a change.";
  return live.state === "running" ? "" : `The run is ${live.state}. Settings can change only while it runs.`;
}
