// The slider that shows the run as it was. Each step is a moment that is kept, and its right end is the present.

import "./timeline.css";
import { button, h, type Part, setAttribute, setText } from "../parts/dom.js";
import { dated } from "../parts/format.js";
import type { Selection } from "../parts/selection.js";
import type { Link } from "../run/link.js";
import type { Store } from "../run/store.js";

export function timelinePanel({ store }: Link, _: Selection): Part {
  const input = h("input", { type: "range", step: 1, min: 1, "aria-label": "Moment shown" });
  input.addEventListener("input", () =>
    store.goTo(input.value === input.max ? null : store.timeline.seconds[input.valueAsNumber - 1].at),
  );
  const time = h("span", { class: "sw-time" });
  const marks = h("span", { class: "sw-marks", "aria-hidden": "true" });
  const now = button("Live", "live", () => {
    store.goTo(null);
    input.focus(); // the button is about to be disabled
  });
  const update = () => {
    const { moment, timeline, ended } = store;
    const newest = timeline.seconds.length + 1;
    const shown = moment === null ? newest : store.seconds.length;
    setAttribute(input, "max", newest);
    setAttribute(input, "disabled", timeline.seconds.length < 3 && !store.earlier.length);
    setAttribute(input, "title", store.recorded ? "go back over the record" : "go back over the last ten minutes");
    if (input.valueAsNumber !== shown) input.value = String(shown);
    const said = momentText(store);
    setText(time, said);
    setAttribute(time, "data-dated", store.hasDates);
    setAttribute(input, "aria-valuetext", said);
    setText(now, ended ? "End" : "Live");
    setAttribute(now, "disabled", moment === null);
    mark(store, marks);
  };
  const track = h("span", { class: "sw-track" }, input, marks);
  return { element: h("div", { class: "sw-when" }, h("span", { class: "sw-soft" }, "Time"), track, time, now), update };
}

function momentText(store: Store): string {
  if (store.moment !== null && store.last) return store.timeText(store.last.clock);
  return store.ended ? "the end" : "now";
}

const marked = new WeakMap<Element, string>();

/** Put a mark at the end of each earlier run. A click on it goes there. */
function mark(store: Store, marks: Element): void {
  const { earlier, timeline } = store;
  const wanted = `${store.edition} ${earlier.length && timeline.seconds.length}`;
  if (marked.get(marks) === wanted) return;
  marked.set(marks, wanted);
  const all = timeline.ends.map((index, run) => {
    const { word, tone, at } = earlier[run];
    const title = `${word}, ${dated(at)}; then it was restarted`;
    const element = h("span", { "data-tone": tone, title, onclick: () => store.goToEnd(run) });
    element.style.left = `${(100 * index) / timeline.seconds.length}%`;
    return element;
  });
  marks.replaceChildren(...all);
}
