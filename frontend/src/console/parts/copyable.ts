// A piece of code with its button Copy.

import { button, h, setAttribute, setText } from "./dom.js";

const COPIED = 2000; // milliseconds

/** `what` names the text, and `kind` is the class of the element. */
export function copyable(what: string, kind = "sw-advice-lines") {
  const text = h("code");
  const say = (word: string) => {
    setText(copy, word);
    setTimeout(() => setText(copy, "Copy"), COPIED);
  };
  const copy = button("Copy", "copy", async () => {
    try {
      await navigator.clipboard.writeText(text.textContent ?? "");
      say("Copied");
    } catch {
      getSelection()?.selectAllChildren(text); // a page that is served without TLS has no clipboard
      say(document.execCommand("copy") ? "Copied" : "Ctrl+C");
    }
  });
  setAttribute(copy, "title", `Copy ${what}`);
  setAttribute(copy, "aria-live", "polite");
  return { element: h("div", { class: kind }, text, copy), show: (lines: string) => setText(text, lines) };
}
