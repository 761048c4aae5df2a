// Asks the run a question about a node. engine/questions/ has the questions, and jupyter/panels/questions.py passes them on.

import type { Link } from "../run/link.js";
import type { Fields } from "../run/messages.js";

/** What the run has found, or why it does not answer. */
export type Reply<A> = { found: A; reason?: undefined } | { found?: undefined; reason: string };

const LEAST_PAUSE = 1000;
/** The pause is so many times as long as the answer took, so that a costly question takes a fifth of the time. */
const PAUSES = 4;
/** For questions whose listening at ports takes some of the run's time too. */
export const LOOK_PAUSES = 20;
/** The run forgets a reader after 10 s. */
const LONGEST_PAUSE = 8000;

export function askOnce<A>(
  link: Pick<Link, "request">,
  name: string,
  fields: Fields,
  onReply: (reply: Reply<A>) => void,
) {
  link.request("question", { name, fields }, ({ found, reason = "" }) => onReply(found ? { found } : { reason }));
}

/**
 * Returns a function that a tab calls in each of its updates, with the fields of its question. It asks at once if they
 * have changed, and otherwise now and then, while `element` is in sight, until it has an answer from the ended run.
 */
export function asking<A>(
  link: Link,
  name: string,
  element: Element,
  onReply: (reply: Reply<A>) => void,
  pauses = PAUSES,
) {
  let asked = "";
  let turn = 0;
  let due = 0;
  let isFinal = false;
  const inSight = () => {
    const { top, bottom, width } = element.getBoundingClientRect();
    if (document.hidden) return false;
    return width > 0 && bottom > 0 && top < innerHeight;
  };
  const ask = (fields: Fields) => {
    const text = JSON.stringify(fields);
    const began = performance.now();
    const over = link.store.ended;
    if (text === asked) {
      const isTooSoon = began < due && !over;
      if (isFinal || isTooSoon || !inSight()) return;
    }
    const mine = ++turn;
    const factor = text === asked ? pauses : PAUSES; // the first answer of a look is empty, so the second must not wait
    asked = text;
    due = Infinity;
    isFinal = over;
    askOnce<A>(link, name, fields, (reply) => {
      if (mine !== turn) return;
      const pause = Math.min(LONGEST_PAUSE, Math.max(LEAST_PAUSE, factor * (performance.now() - began)));
      due = performance.now() + pause;
      // No update comes while a run is idle, and the last change may have come after this answer.
      setTimeout(() => mine === turn && ask(fields), pause + 10);
      onReply(reply);
    });
  };
  return ask;
}
