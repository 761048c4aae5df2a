// The timeline: throughput from ten minutes to a week, with its marks. A click shows the whole console as it was then.

import "./timeline.css";
import { button, h, type Part, setAttribute, setLongText, setStyle, setText, setVisible } from "../parts/dom.js";
import { about, inSpan } from "../parts/format.js";
import { switchOf } from "../parts/switch.js";
import { type Happening, marksBetween } from "../run/happenings.js";
import type { Link } from "../run/link.js";
import { SPANS, type Store } from "../run/store.js";
import { plot } from "./plot.js";

const NAMES = Object.keys(SPANS) as (keyof typeof SPANS)[];
const REACH = 4; // pixels
const STEPS = 100;
/** A shown moment whose rates cover more seconds than this says so. */
const COARSE = 10;

export function timelinePanel(link: Link): Part {
  const { store, travel } = link;
  const drawing = plot(store);
  const tip = h("span", { class: "sw-timeline-tip", "aria-hidden": "true", hidden: true });
  const track = h(
    "div",
    { class: "sw-timeline-track", role: "slider", tabindex: 0, "aria-label": "Moment shown", onkeydown },
    drawing.element,
    tip,
  );
  const choose = (name: keyof typeof SPANS) => store.setSpan(SPANS[name]);
  const spans = switchOf("Span", NAMES, () => NAMES.find((name) => SPANS[name] === store.span) ?? NAMES[0], choose);
  const legend = h("span", { class: "sw-soft sw-timeline-legend" });
  const back = button("", "live", () => {
    travel.toPresent();
    track.focus({ preventScroll: true }); // the button is about to go
  });
  const told = h("p", { class: "sw-then", role: "status", hidden: true });
  const side = h("div", { class: "sw-timeline-side" }, spans.element, legend, back);
  const element = h("div", { class: "sw-timeline" }, track, side, told);
  let pressedAt = 0;

  /** What lies under the pointer: a time, a mark if one is within reach, and whether a click goes to that mark. */
  const under = ({ clientX }: PointerEvent) => {
    const { left, width } = track.getBoundingClientRect();
    const [from, to] = store.window();
    const reach = (REACH * (to - from)) / width;
    const at = from + ((to - from) * (clientX - left)) / width;
    const away = (mark: Happening) => Math.max(0, mark.at - at, at - mark.until) - (mark.incident ? reach / 2 : 0);
    const [mark] = marksBetween(store, at - reach, at + reach).sort((a, b) => away(a) - away(b));
    return {
      at,
      reach,
      mark: mark as Happening | undefined,
      snaps: mark && at - mark.at < 2 * reach,
      isPresent: at >= store.now() - reach / 2,
    };
  };
  track.addEventListener("pointerdown", (event) => {
    if (event.button !== 0) return;
    track.setPointerCapture(event.pointerId);
    pressedAt = event.clientX;
    const { at, reach, mark, snaps, isPresent } = under(event);
    if (mark && snaps) travel.toHappening(mark);
    else if (isPresent) travel.toPresent();
    else travel.to(drawing.peakNear(at, reach) ?? at);
  });
  track.addEventListener("pointermove", (event) => {
    const { at, mark, snaps, isPresent } = under(event);
    const rate = drawing.rateAt(at);
    const said =
      mark && snaps
        ? ([mark.at, mark.mark || mark.label] as const)
        : ([at, rate >= 0 && inSpan(rate).join("/")] as const);
    setText(tip, [store.timeText(said[0]), said[1]].filter(Boolean).join(" · "));
    setStyle(tip, "--sw-at", `${Math.max(0, Math.min(100, (100 * event.offsetX) / track.clientWidth))}%`);
    setVisible(tip, true);
    setAttribute(track, "title", mark?.sentence);
    // A hand that trembles during a click must not leave the mark that it has hit.
    if (!track.hasPointerCapture(event.pointerId) || Math.abs(event.clientX - pressedAt) < REACH) return;
    pressedAt = -Infinity;
    if (isPresent) travel.toPresent();
    else travel.to(Math.min(Math.max(at, store.window()[0]), store.window()[1]));
  });
  track.addEventListener("pointerleave", () => setVisible(tip, false));

  function onkeydown(event: KeyboardEvent) {
    const [from, to] = store.window();
    // Steps go from the aim, or they would never cross a gap between two moments.
    const at = store.moment === null && !travel.isWaiting ? to : travel.aim;
    const marks = marksBetween(store, -Infinity, Infinity);
    const step = Math.max((to - from) / STEPS, 1);
    const moves: Record<string, number | Happening | undefined> = {
      ArrowLeft: at - step,
      ArrowRight: at + step,
      Home: from,
      End: Infinity,
      PageUp: marks.findLast((mark) => mark.at < at) ?? from,
      PageDown: marks.find((mark) => mark.at > at) ?? Infinity,
    };
    const move = moves[event.key];
    if (move === undefined) return;
    event.preventDefault();
    if (typeof move !== "number") travel.toHappening(move);
    else if (move >= store.now()) travel.toPresent();
    else travel.to(Math.max(from - step, move));
  }

  const update = () => {
    travel.renew();
    const isPast = store.moment !== null;
    const [from, to] = store.window();
    const shown = isPast && store.last ? store.last.clock : null;
    drawing.update(travel.isWaiting ? travel.aim : shown);
    spans.update();
    setText(legend, drawing.legend());
    setVisible(legend, !isPast);
    setText(back, store.ended ? "Back to the end" : "Back to now");
    setVisible(back, isPast);
    const present = store.ended ? "the end" : "now";
    setAttribute(track, "aria-valuenow", shown === null ? STEPS : Math.round((STEPS * (shown - from)) / (to - from)));
    setAttribute(track, "aria-valuetext", shown === null ? present : store.timeText(shown));
    const said = shown === null ? "" : pastText(store, shown, travel.problem);
    setLongText(told, travel.isWaiting && !isPast ? "Reading the record…" : said);
    setVisible(told, isPast || travel.isWaiting);
    const root = element.closest(".sw-console");
    if (root) setAttribute(root, "data-past", isPast);
  };
  return { element, update };
}

function coarseness({ recent }: Store): number {
  return recent.length > 1 ? recent[recent.length - 1].uptime - recent[recent.length - 2].uptime : 0;
}

function pastText(store: Store, shown: number, problem: string): string {
  const seconds = coarseness(store);
  const parts = [
    `This is the past: the whole console shows ${store.timeText(shown)}.`,
    seconds > COARSE && `Rates are means over the ${about(seconds)} before.`,
    problem && `No nearer moment can be read: ${problem}.`,
  ];
  return parts.filter(Boolean).join(" ");
}
