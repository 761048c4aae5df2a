// The switch that chooses what the drawing and the columns of Nodes show.

import { type Part, setVisible } from "../parts/dom.js";
import { MODES, type Selection } from "../parts/selection.js";
import { switchOf } from "../parts/switch.js";

export function modeSwitch(selection: Selection): Part {
  const modes = switchOf(
    "What is shown",
    MODES,
    () => selection.mode,
    (mode) => selection.set({ mode }),
  );
  const update = () => {
    setVisible(modes.element, selection.tab === "Graph" || selection.tab === "Nodes");
    modes.update();
  };
  return { ...modes, update };
}
