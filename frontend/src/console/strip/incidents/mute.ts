// The button that mutes or unmutes an incident, and the small form that asks why and for how long.

import { button, h, setAttribute, setText, setVisible } from "../../parts/dom.js";
import type { Link } from "../../run/link.js";
import type { ConsoleIncident, Fields } from "../../run/messages.js";

const LONGEST_REASON = 500; // as in jupyter/panels/changing.py
const CHOICES: [label: string, name: string, fields: Fields][] = [
  ["For 1 h", "mute-hour", { seconds: 3600 }],
  ["For 1 day", "mute-day", { seconds: 86_400 }],
  ["This is normal", "mute-normal", { normal: true }],
];

export function muteControl(link: Link) {
  let shown: ConsoleIncident;
  let isOpen = false;
  const refusal = h("p", { class: "sw-warning", "data-trouble": true, role: "alert", hidden: true });
  const why = h("input", { class: "sw-input", "aria-label": "Reason", placeholder: "Why?", maxlength: LONGEST_REASON });
  const settle = (open: boolean, problem = "") => {
    isOpen = open;
    setText(refusal, problem);
    setVisible(refusal, problem !== "");
    show(shown);
  };
  const ask = (verb: string, fields: Fields = {}) =>
    link.request(verb, { incident: shown.id, ...fields }, ({ stage, reason }) =>
      stage === "refused" ? settle(isOpen, `Could not ${verb}: ${reason}`) : settle(false),
    );
  const opener = button("", "mute", () => {
    if (shown.muted) return ask("unmute");
    settle(!isOpen);
    why.focus({ preventScroll: true });
  });
  const choices = CHOICES.map(([label, name, fields]) =>
    button(label, name, () => ask("mute", { ...fields, why: why.value })),
  );
  const row = h("div", { role: "group", "aria-label": "Mute" }, why, ...choices);
  const show = (incident: ConsoleIncident) => {
    shown = incident;
    const { canMute, ended, gone, moment } = link.store;
    const isPresent = !ended && !gone && moment === null && incident.ended === null && !link.store.unheard();
    const isOffered = canMute && isPresent && incident.tone !== "failed";
    const isAsking = isOffered && isOpen && !incident.muted;
    // Without a place for the focus, the next key would reach the notebook.
    if (!isAsking && row.matches(":focus-within")) opener.focus({ preventScroll: true });
    setText(opener, incident.muted ? "Unmute" : "Mute…");
    setAttribute(opener, "aria-expanded", !incident.muted && String(isAsking));
    setVisible(opener, isOffered);
    setVisible(row, isAsking);
  };
  return { opener, form: h("div", { class: "sw-mute" }, row, refusal), show };
}
