// The tab Settings: a form of the graph's Config, and of the arguments of nodes that can be tuned.

import "./settings.css";
import { h, type Part, setText, setVisible } from "../parts/dom.js";
import { linkWriter } from "../parts/names.js";
import type { Selection } from "../parts/selection.js";
import type { Link } from "../run/link.js";
import type { Store } from "../run/store.js";
import { fieldList } from "./fields.js";
import { following } from "./following.js";
import { review } from "./review.js";
import { tuningList } from "./tuning.js";

const NOTHING =
  'Nothing in this graph can change while it runs. For a value that can, write sw.setting("least", 0) in an expression, or pass a Config to start().';

export function settingsPanel(link: Link, store: Store, selection: Selection): Part {
  const run = following(link, store, show);
  const { editor, draw } = run;
  const fields = fieldList(editor.draft, draw);
  const tuning = tuningList(store.topology.nodes, editor.draft, draw, linkWriter(store, selection));
  const side = review(editor, draw);
  const note = h("p", { class: "sw-soft" });
  const known = h("div");
  const columns = h(
    "div",
    { class: "sw-set-columns", hidden: true },
    h("div", {}, fields.element, tuning.element),
    h("div", { class: "sw-set-side" }, side.element, h("h3", {}, "History"), side.history),
  );

  function show(obstacle: string) {
    const { form, unreadable } = editor;
    const isEmpty = form?.settings.length === 0;
    const usual = form?.note ?? obstacle;
    if (unreadable) setText(note, `The settings cannot be read: ${unreadable}`);
    else if (usual) setText(note, usual);
    else setText(note, isEmpty ? NOTHING : "");
    // Without a kernel no form comes, but the values are known.
    const rows = form ? [] : (store.config?.rows ?? []);
    known.replaceChildren(...rows.map(([name, value]) => h("p", {}, `${name} = `, h("code", {}, value))));
    setVisible(columns, form !== null && !isEmpty);
    if (!form) return;
    const own = form.settings.filter(({ node }) => !node);
    fields.show(own, store.ended, form.sections);
    tuning.show(form.settings, store.ended);
    side.show(form, obstacle);
  }

  const update = () => {
    run.update();
    side.tick();
    side.wait(store.live.waiting?.text);
  };
  return { element: h("div", { class: "sw-settings" }, note, known, columns, side.preview), update, close: run.close };
}
