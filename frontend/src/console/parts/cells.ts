// Cells of a table that have links in their text, or a small picture after it.

import "./cells.css";
import type { Cell } from "../../shared/table.js";
import type { Store } from "../run/store.js";
import { h, setAttribute, setLongText } from "./dom.js";
import { linkWriter, plain, type Words } from "./names.js";
import type { Selection } from "./selection.js";

export function linkCell<Row>(store: Store, selection: Selection, wordsOf: (row: Row) => Words): () => Cell<Row> {
  const write = linkWriter(store, selection, -1); // in a table, the arrow keys reach the links
  return () => {
    const element = h("span");
    const update = (row: Row) => {
      const words = wordsOf(row);
      write(element, words);
      setAttribute(element, "title", plain(words));
    };
    return { element, update };
  };
}

export function pictured<Row>(text: (row: Row) => string, makePicture: () => Cell<Row>): () => Cell<Row> {
  return () => {
    const words = h("span", { class: "sw-short" });
    const picture = makePicture();
    const update = (row: Row) => {
      setLongText(words, text(row));
      picture.update(row);
    };
    return { element: h("span", { class: "sw-pictured" }, words, picture.element), update };
  };
}
