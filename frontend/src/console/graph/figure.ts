// What the cards, ports and wires of a drawing have in common.

import type { Selection } from "../parts/selection.js";
import type { Store } from "../run/store.js";
import type { Flow } from "./flow.js";
import type { Group } from "./groups.js";
import type { Box } from "./layout/blocks.js";
import type { Placed } from "./layout/place.js";
import type { Lettering } from "./lettering.js";
import type { Shape } from "./shape.js";

export interface Setting {
  store: Store;
  selection: Selection;
  flow: Flow;
  shape: Shape;
  placed: Placed;
  groups: Group[];
  lettering: Lettering;
  /** Fold a group, or unfold it if it is folded. `node` stays in view. */
  fold(group: Group, node?: number): void;
}

export interface Figure {
  element: SVGGElement;
  /** The same in every layout. */
  name: string;
  /** What must be in view for the figure to be seen. */
  box: Box;
  /** All that it covers, if that is more. */
  bounds?: Box;
  press(): void;
  /** Return the text for hovering, which is only made when somebody hovers. */
  hint(): string;
  /** Draw the moment. Without `numbers` nobody can read the figure now, and only its state is kept true. */
  update(numbers: boolean): void;
}
