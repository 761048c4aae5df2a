// The section Dead letters: their groups, with Reprocess and Discard. operators/dead_letters/groups.py has the answer.

import { asking, type Reply } from "../drawer/asking.js";
import { h, type Part, setAttribute, setText, setVisible } from "../parts/dom.js";
import { count, counted } from "../parts/format.js";
import type { Writer } from "../parts/names.js";
import { editOf, sentenceOf } from "../run/findings.js";
import { sum } from "../run/frames.js";
import type { LetterGroup, Letters } from "../run/generated_answers.js";
import type { Link } from "../run/link.js";
import type { Store } from "../run/store.js";
import { canRepairLetters, newRunLines, offer, RepairDialogs, repairButton } from "./dialogs.js";
import { keepersOf } from "./waiting.js";

const AFTER_THE_END =
  "The run has ended. To repair it, start it again with resume=True, and call run.reprocess in the same cell.";
const WITHOUT_STORE = "The run has ended, and had no store from which it could be resumed and repaired.";
const RESUMES = "The run has finished. A repair resumes it from its store, with the code that it had.";
const AS_LATE_ITEMS =
  "If you send them anyway, those whose window has closed go as late items do: by the port late, or dropped and counted.";

/** The arguments that choose letters. What is left out chooses all. */
interface Chosen {
  node?: string;
  error?: string;
}

type Buttons = (chosen: Chosen) => HTMLElement;

export function lettersPart(link: Link, node: string, write: Writer): Part {
  const parts = keepersOf(link.store.topology, node).map((keeper) =>
    keeperPart(link, keeper, keeper === node ? {} : { node }, write),
  );
  const update = () => {
    for (const part of parts) part.update();
  };
  return { element: h("div", {}, ...parts.map(({ element }) => element)), update };
}

function isAmong(group: LetterGroup, { node = group.node, error = group.error }: Chosen): boolean {
  return group.node === node && group.error === error;
}

function lettersText(n: number, { node, error }: Chosen): string {
  return `${n ? counted(n, "dead letter") : "no dead letters"}${node ? ` of ${node}` : ""}${error ? ` with ${error}` : ""}`;
}

/** See Reprocessed in engine/repair/reports.py. */
export function resultText({ given, failed_again, sent_late, stayed }: Record<string, number>): string {
  // A late item may also have failed again, so nobody knows how many of the others have.
  const first = sent_late
    ? `${count(given)} sent, ${count(sent_late)} of them late`
    : `${count(given - failed_again)} took effect`;
  const others = [failed_again && `${count(failed_again)} came back`, stayed && `${count(stayed)} stayed`];
  return [first, ...others].filter(Boolean).join(", ");
}

function keeperPart(link: Link, keeper: string, all: Chosen, write: Writer): Part {
  const { store } = link;
  const dialogs = new RepairDialogs(link, canRepairLetters);
  let groups: LetterGroup[] = [];
  /** It is part of the question, so that the groups are read again at once after each repair. */
  let repairs = 0;
  const countOf = (chosen: Chosen) => sum(groups.filter((each) => isAmong(each, chosen)).map((each) => each.count));
  const send = (verb: "reprocess" | "discard", chosen: Chosen, late = false) =>
    dialogs.send(verb, { dead_letters: keeper, ...chosen, late }, ({ report }) => {
      repairs += 1;
      update();
      const resumed = report.has_resumed ? newRunLines(store) : [];
      const title = verb === "discard" ? "Discarded" : resultText(report);
      if (!report.late) return dialogs.conclude(title, report.message, ...resumed);
      const said = h("p", { role: "status" }, sentenceOf({ node: null, sentence: report.message }));
      dialogs.confirm(title, [said, h("p", {}, AS_LATE_ITEMS), ...resumed], {
        label: `Send ${counted(report.late, "late item")} anyway`,
        name: "reprocess-late",
        choose: () => send("reprocess", chosen, true),
      });
    });
  const askToDiscard = (chosen: Chosen) => {
    const said = h("p");
    const choice = { label: "Discard", name: "discard-now", choose: () => send("discard", chosen) };
    const fate = "will be gone for good, and count as dropped.";
    dialogs.confirm("Discard dead letters?", [said], choice, () =>
      setText(said, `${lettersText(countOf(chosen), chosen)} ${fate}`),
    );
  };
  const buttons: Buttons = (chosen) => {
    const [word, name] = chosen === all ? [" all", "-all"] : ["", ""];
    return h(
      "span",
      { class: "sw-repair-buttons" },
      repairButton(`Reprocess${word}`, `reprocess${name}`, () => send("reprocess", chosen), "sw-primary"),
      repairButton(`Discard${word}…`, `discard${name}`, () => askToDiscard(chosen)),
    );
  };
  const total = h("p");
  write(total, "Asking the run…");
  const forAll = buttons(all);
  const ended = h("p", { class: "sw-drawer-note" });
  const list = h("ul", { class: "sw-drawer-kinds" });
  const head = h("div", { class: "sw-row" }, total, forAll);
  const element = h("div", { class: "sw-letters" }, head, ended, dialogs.place, list);
  // A card stays with its group and in its place, so that no click goes to other letters.
  const cards = new Map<string, ReturnType<typeof cardOf>>();
  const keyOf = ({ node, error }: LetterGroup) => JSON.stringify([node, error]);
  const draw = () => {
    for (const [key, card] of cards) {
      if (groups.some((group) => keyOf(group) === key)) continue;
      offer(card.element, false);
      card.element.remove();
      cards.delete(key);
    }
    for (const group of groups) {
      const card = cards.get(keyOf(group)) ?? cardOf(store, group, buttons, write);
      if (!cards.has(keyOf(group))) list.append(card.element);
      cards.set(keyOf(group), card);
      card.show(group);
    }
    offer(forAll, canRepairLetters(store) && groups.length > 1);
    const advice = store.live.kept ? AFTER_THE_END : WITHOUT_STORE;
    setText(ended, canRepairLetters(store) ? RESUMES : advice);
    setVisible(ended, store.ended && !store.recorded && groups.length > 0);
    dialogs.update();
  };
  const onReply = ({ found, reason }: Reply<Letters>) => {
    const unlisted = found ? found.count - sum(found.groups.map((each) => each.count)) : 0;
    groups = found?.groups.filter((each) => isAmong(each, all)) ?? [];
    const more = unlisted ? `, and ${count(unlisted)} that cannot be listed after the end of their run or shard.` : ".";
    write(total, found ? [{ node: keeper }, ` has ${lettersText(countOf(all), all)}${more}`] : `No answer: ${reason}`);
    draw();
  };
  const ask = asking(link, "dead_letters", element, onReply);
  const update = () => {
    ask({ node: keeper, repairs, started: store.live.started });
    draw();
  };
  return { element, update };
}

function cardOf(store: Store, { node, error }: LetterGroup, buttons: Buttons, write: Writer) {
  const [figure, facts, verbs] = [h("strong"), h("span", { class: "sw-soft" }), buttons({ node, error })];
  const message = h("p", { class: "sw-drawer-code" });
  const item = h("p", { class: "sw-drawer-code sw-drawer-example sw-soft" });
  const edited = h("p", { class: "sw-drawer-edited" });
  setAttribute(verbs, "role", "group");
  setAttribute(verbs, "aria-label", `${error} in ${node}`);
  const element = h("li", {}, h("div", { class: "sw-row" }, figure, facts, verbs), message, item, edited);
  const show = (group: LetterGroup) => {
    const times = [...new Set([group.first, group.last].map((at) => store.timeText(at)))].join(" to ");
    setText(figure, `${count(group.count)} × ${error}`);
    write(facts, ["in ", { node }, ` · ${times}`, group.late ? ` · ${count(group.late)} would be late` : ""]);
    setText(message, group.message);
    setText(item, group.item);
    // With the old code, they would only fail again.
    setText(edited, editOf(store.live, node));
    setVisible(edited, editOf(store.live, node) !== "");
    offer(verbs, canRepairLetters(store));
  };
  return { element, show };
}
