// The section Profile: the lines of the user's code in which a node spends its time.

import type { Profile, ProfileLine } from "../run/generated_answers.js";
import "./profile.css";
import { button, h, type Part, setAttribute, setStyle, setText } from "../parts/dom.js";
import { percent } from "../parts/format.js";
import type { Link } from "../run/link.js";
import { askOnce, type Reply } from "./asking.js";

const SECONDS = [3, 10, 30];

function placeOf({ file, line, function: name, is_exact }: ProfileLine): string {
  if (!line) return is_exact ? "outside your code" : "outside your code, or at the end of your function";
  return `${file}, line ${line}${is_exact ? "" : " or just before"}, in ${name}`;
}

function rowOf(line: ProfileLine): HTMLElement {
  const bar = h("span", { class: "sw-profile-bar" });
  setStyle(bar, "width", `${100 * line.share}%`);
  const awaits = line.waits ? "awaits at " : "";
  const calls = line.calls && ` → ${line.calls}`;
  const where = `${awaits}${placeOf(line)}${calls}`;
  return h(
    "li",
    {},
    h("strong", {}, percent(line.share)),
    h(
      "div",
      {},
      line.text && h("div", { class: "sw-drawer-code" }, line.text),
      h("span", { class: "sw-drawer-when" }, where),
      bar,
    ),
  );
}

export function profilePart(link: Link, node: string): Part {
  const length = h("select", { "aria-label": "Length of the profile" });
  length.append(...SECONDS.map((seconds) => h("option", { value: seconds }, `for ${seconds} s`)));
  const said = h("p", { role: "status" });
  const list = h("ol", { class: "sw-drawer-list", "aria-label": `Lines of ${node}` });
  let isBusy = false;
  let answer = "";
  const onReply = ({ found, reason }: Reply<Profile>) => {
    isBusy = false;
    answer = found ? found.summary : `${node} was not profiled: ${reason}.`;
    list.replaceChildren(...(found?.lines ?? []).map(rowOf));
    update();
  };
  const start = button("Profile", "profile", () => {
    if (isBusy || link.store.ended) return;
    isBusy = true;
    answer = `Watching ${node} for ${length.value} s…`;
    list.replaceChildren();
    update();
    askOnce(link, "profile", { node, seconds: Number(length.value) }, onReply);
  });
  const update = () => {
    const offer = link.store.ended
      ? "The run has ended. A node can be profiled only while it runs."
      : `Finds the lines of your code in which ${node} spends its time. It slows the node for about half a second.`;
    setText(said, answer || offer);
    // A disabled button would lose the focus, and the next key would reach the notebook.
    setAttribute(start, "aria-disabled", (isBusy || link.store.ended) && "true");
  };
  return { element: h("div", { class: "sw-profile" }, h("div", {}, start, length), said, list), update };
}
