// A tab of the drawer is made of sections. Each is made when it first applies, and updated only while it does.

import { h, type Part, setVisible } from "../parts/dom.js";
import type { Tab } from "../parts/tabs.js";

export interface Section extends Pick<Tab, "name" | "make" | "applies"> {
  /** Its heading, if that is not its name; "" for none. */
  title?: string;
  /** Whether it asks the run, and so knows only the present. It says so while the past is shown. */
  isLive?: boolean;
}

const applies = (section: Section) => section.applies?.() ?? true;

/** Without `otherwise`, the tab is hidden while none of its sections applies. */
export function tabOf(name: string, sections: Section[], otherwise = ""): Tab & { sections: Section[] } {
  const make = (): Part => {
    const nothing = h("p", { class: "sw-soft" }, otherwise);
    const all = sections.map((section) => {
      const { name, title = name } = section;
      const heading = h("p", { class: "sw-section-title" }, title);
      const box = h("div", { role: "group", "aria-label": name, "data-section": name }, heading);
      if (section.isLive)
        box.append(h("p", { class: "sw-section-live" }, "This shows the present, not the chosen moment."));
      return { section, heading, box, part: null as Part | null };
    });
    const update = () => {
      const shown = all.filter(({ section }) => applies(section));
      setVisible(nothing, !shown.length);
      for (const each of all) setVisible(each.box, shown.includes(each));
      for (const each of shown) {
        setVisible(each.heading, shown.length > 1 && each.section.title !== "");
        each.part ??= each.section.make();
        if (each.part.element.parentNode !== each.box) each.box.append(each.part.element);
        each.part.update();
      }
    };
    const close = () => {
      for (const { part } of all) part?.close?.();
    };
    return { element: h("div", { class: "sw-sections" }, nothing, ...all.map(({ box }) => box)), update, close };
  };
  return { name, make, sections, applies: () => otherwise !== "" || sections.some(applies) };
}
