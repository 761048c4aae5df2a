// One figure of the strip: its name, its number with a unit, a note, and below them a picture.

import { h, setAttribute, setText } from "../parts/dom.js";
import { plain, type Words, type Writer } from "../parts/names.js";

const asText: Writer = (element, words) => setText(element, plain(words));

/** A tile that names nodes needs `write`, which makes them links. */
export function tile(name: string, foot: Element[], write = asText) {
  const value = h("span", { class: "sw-big" });
  const label = h("span", {}, name);
  const unit = h("span", { class: "sw-unit" });
  const note = h("div", { class: "sw-note" });
  const element = h(
    "div",
    { class: "sw-tile", "data-tile": name },
    h("div", { class: "sw-label" }, label),
    h("div", { class: "sw-figure" }, value, unit),
    note,
    h("div", { class: "sw-tile-foot" }, ...foot),
  );
  const set = (figure: Words, unitOf: string, noted: Words, whole = plain(figure)) => {
    write(value, figure);
    setAttribute(value, "title", whole);
    setText(unit, unitOf);
    write(note, noted);
  };
  return { element, label, unit, set };
}
