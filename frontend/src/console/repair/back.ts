// Go back to a savepoint, or to before an edit: first the plan, then the deed. See engine/questions/going_back.py.

import { askOnce } from "../drawer/asking.js";
import { type Child, h, setAttribute, setText } from "../parts/dom.js";
import type { Fate, GoingBack, Place, Places } from "../run/generated_answers.js";
import type { Link } from "../run/link.js";
import type { Store } from "../run/store.js";
import { code, newRunLines, offer, RepairDialogs, repairButton } from "./dialogs.js";

/** Places also expire, and other processes add or delete savepoints. */
const RENEW = 30_000;

/** An ended run can go back too, as after a ruinous edit. It then has places only as long as that works. */
function canGoBack(store: Store): boolean {
  return !store.gone && store.moment === null && store.stale() === null;
}

export function goingBack(link: Link) {
  const { store } = link;
  const dialogs = new RepairDialogs(link, canGoBack);
  const theRun = `sw.runs()[${JSON.stringify(store.topology.graph)}]`;
  let asked = { at: -Infinity, about: "" };
  const renew = () => {
    const newest = store.liveEvents.find(({ event, change }) => change !== undefined || event.startsWith("savepoint."));
    const about = `${store.live.started} ${store.live.state} ${newest?.at}`;
    if (!store.live.kept || store.recorded || store.gone) return;
    if (about === asked.about && performance.now() - asked.at < RENEW) return;
    const mine = { at: performance.now(), about };
    asked = mine;
    askOnce<Places>(link, "places", {}, ({ found }) => asked === mine && store.takePlaces(found?.places ?? []));
  };
  const go = (place: Place, allow_changed: boolean) =>
    dialogs.send("go_back", { place: place.name, allow_changed }, () =>
      dialogs.explain(
        "The run has gone back",
        `It works again from ${store.timeText(place.taken_at)}.`,
        ...newRunLines(store),
      ),
    );
  /** `accepted` are the reasons of a refusal on which the user insists. */
  const plan = (place: Place, accepted: string[] = []) => {
    const insists = accepted.length > 0;
    dialogs.send("back-plan", { place: place.name, allow_changed: insists }, ({ report }) => {
      const { refused, can_insist, command } = report as GoingBack;
      const where = place.edit ? `before the edit of ${store.timeText(place.edit.at)}` : `savepoint ${place.name}`;
      const warnings = [...accepted.map((reason) => `You insist, although: ${reason}`), ...refused].map((sentence) =>
        h("p", { class: "sw-warning", "data-trouble": true }, sentence),
      );
      const refusal = `The run cannot go back to ${where}`;
      const insist = { label: "Go back all the same…", name: "go-back-insist", choose: () => plan(place, refused) };
      if (can_insist) return dialogs.confirm(refusal, warnings, insist);
      if (refused.length) return dialogs.explain(refusal, "Nothing has changed.", ...warnings);
      const title = `Go back to ${where}?`;
      const lead = `All work since ${store.timeText(place.taken_at)} is given up, and done again with the present code.`;
      const facts = [...warnings, effectsOf(report)];
      if (!command && report.is_own) {
        const choice = { label: "Go back", name: "go-back-now", choose: () => go(place, insists) };
        return dialogs.confirm(title, [h("p", {}, lead), ...facts], choice);
      }
      const call = `run = await ${theRun}.go_back(${JSON.stringify(place.name)}${insists ? ", allow_changed=True" : ""})`;
      const how = command ? "To do that, stop the service and run:" : "To do that, run this in the process of the run:";
      dialogs.explain(title, lead, ...facts, h("p", {}, how), code("the command", command || call));
    });
  };
  /** The button of a row of History. */
  const button = () => {
    let shown: Place | undefined;
    const element = repairButton("", "go-back", () => shown && plan(shown));
    const show = (place?: Place) => {
      shown = place;
      offer(element, place !== undefined);
      setText(element, place?.edit ? "Go back to before this" : "Go back to this");
      setAttribute(element, "aria-disabled", String(!canGoBack(store)));
      setAttribute(
        element,
        "title",
        store.moment === null ? "First shows what that would do" : "Press Back to now first",
      );
    };
    return { element, show };
  };
  const update = () => {
    renew();
    dialogs.update();
  };
  return { element: dialogs.place, update, button };
}

function wordsOf({ node, sentence }: Fate): Child[] {
  return sentence.startsWith(node) ? [h("strong", {}, node), sentence.slice(node.length)] : [sentence];
}

function effectsOf({ sources, sinks, changes, notes }: GoingBack): Child {
  const rows: [string, Child[][]][] = [
    ["Sources", sources.map(wordsOf)],
    ["Sinks", sinks.map(wordsOf)],
    ["Settings", (changes.length ? changes : ["They stay as they are."]).map((line) => [line])],
    ["Note", notes.map((line) => [line])],
  ];
  const filled = rows.filter(([, lines]) => lines.length);
  const cells = filled.flatMap(([name, lines]) => [
    h("dt", {}, name),
    h("dd", {}, ...lines.map((line) => h("p", {}, ...line))),
  ]);
  return h("dl", {}, ...cells);
}
