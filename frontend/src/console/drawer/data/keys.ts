// The section Hot keys: the keys of a node that got the most of its recent items.

import type { HotKey, HotKeys } from "../../run/generated_answers.js";
import "./data.css";
import { h, type Part, setLongText, setStyle, setText } from "../../parts/dom.js";
import { percent } from "../../parts/format.js";
import type { Link } from "../../run/link.js";
import { asking, LOOK_PAUSES, type Reply } from "../asking.js";
import { listOf } from "./table.js";

function keyRow() {
  const key = h("span", { class: "sw-drawer-code" });
  const [share, bar, shard] = [h("strong"), h("span", { class: "sw-hot-keys-bar" }), h("span", { class: "sw-soft" })];
  const show = (hot: HotKey) => {
    setLongText(key, hot.key);
    setText(share, percent(hot.share));
    setStyle(bar, "--sw-width", `${100 * hot.share}%`);
    setText(shard, hot.shard === null ? "" : `shard ${hot.shard}`);
  };
  return { element: h("li", {}, key, share, bar, shard), show };
}

export function hotKeysPart(link: Link, node: string, reader: string): Part {
  const note = h("p", { class: "sw-drawer-note" }, "Looking…");
  const list = listOf(h("ol", { class: "sw-drawer-list", "aria-label": `Hot keys of ${node}` }), keyRow);
  const element = h("div", { class: "sw-hot-keys" }, note, list.element);
  const onReply = ({ found, reason }: Reply<HotKeys>) => {
    setText(note, found ? found.summary : `No answer: ${reason}`);
    list.show(found?.keys ?? []);
  };
  const ask = asking(link, "hot-keys", element, onReply, LOOK_PAUSES);
  return { element, update: () => ask({ node, reader }) };
}
