// The section State: what a node holds. status/node_contents.py describes the answer.

import { focusedElement, selectionAt } from "../../shared/shadow.js";
import type { KeyContents, NodeContents } from "../run/generated_answers.js";
import "./state.css";
import { button, h, type Part, setText, setVisible } from "../parts/dom.js";
import { counted } from "../parts/format.js";
import type { Link } from "../run/link.js";
import { asking, type Reply } from "./asking.js";

const TYPING = 250; // milliseconds after the last key until the run is asked

function bytesText(bytes: number): string {
  const short = Number(bytes.toPrecision(2));
  const power = Math.min(3, Math.floor(Math.log10(short) / 3));
  return `${short / 1000 ** power} ${["bytes", "kB", "MB", "GB"][power]}`;
}

const code = (text: string) => h("span", { class: "sw-drawer-code" }, text);
const soft = (text: string) => text && h("span", { class: "sw-drawer-note" }, text);
const joined = (...parts: (string | false)[]) => parts.filter(Boolean).join(" · ");

type Watch = (text: string) => void;

/** What the items of a key probably contain: the key as Python writes it, or the first part of a tuple. */
export function textToWatch(key: string): string {
  if (key.startsWith("<") || key === "None") return ""; // it is hidden, or the node has no key
  return (key.match(/^\(('[^']*'|[^,]*),/)?.[1] ?? key).slice(0, 200);
}

function rowOf({ key, values, timers, has_more, bytes, shard }: KeyContents, watch?: Watch): HTMLElement {
  const text = textToWatch(key);
  const items = watch && text !== "" && button("Its items", "watch-key", () => watch(text));
  if (items) items.title = `Show the next items that contain ${text}`;
  return h(
    "li",
    {},
    h(
      "p",
      { class: "sw-state-key" },
      code(key),
      soft(joined(bytes ? bytesText(bytes) : "", shard !== null && `shard ${shard}`)),
      items ?? false,
    ),
    ...values.map(({ value, window, items, basis }) =>
      h(
        "p",
        {},
        window && h("span", { class: "sw-drawer-when" }, window),
        code(value),
        soft(joined(basis, items !== null && counted(items, "item"))),
      ),
    ),
    ...[...timers, ...(has_more ? ["and more"] : [])].map((text) => h("p", {}, soft(text))),
  );
}

export function statePart(link: Link, node: string, watch?: Watch): Part {
  let key = "";
  let drawn = "";
  let typing: ReturnType<typeof setTimeout> | undefined;
  const oninput = () => {
    clearTimeout(typing);
    typing = setTimeout(() => {
      key = input.value;
      update();
    }, TYPING);
  };
  const input = h("input", {
    class: "sw-input",
    type: "search",
    maxlength: 1999,
    placeholder: "Type a key to look it up",
    "aria-label": "Key to look up",
    hidden: true,
    oninput,
  });
  const summary = h("p", {}, "Asking the run…");
  const list = h("ul", { class: "sw-drawer-list", "data-whole": true });
  const element = h("div", { class: "sw-state" }, input, summary, list);

  const onReply = ({ found, reason }: Reply<NodeContents>) => {
    setText(summary, found ? found.summary : `No answer: ${reason}`);
    if (found && found.key_count !== null) setVisible(input, true);
    const { keys = [], attributes = [] } = found ?? {};
    const text = JSON.stringify([keys, attributes]);
    const selection = selectionAt(input);
    const isCopying = focusedElement() !== input && selection?.isCollapsed === false;
    if (text === drawn) return;
    if (isCopying && list.contains(selection.anchorNode)) return;
    if (list.querySelector("button:hover, button:focus-visible")) return; // a new button would lose the click
    drawn = text;
    const named = attributes.map(([name, value]) => h("li", {}, code(`${name} = ${value}`)));
    list.replaceChildren(...named, ...keys.map((each) => rowOf(each, watch)));
  };
  const ask = asking(link, "state", element, onReply);
  const update = () => ask(key.trim() ? { node, key } : { node });
  return { element, update, close: () => clearTimeout(typing) };
}
