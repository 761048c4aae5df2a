// Keep the timeline under the pointer: what is above it must not change its height during a drag.

import { setStyle } from "../parts/dom.js";
import type { Store } from "../run/store.js";

/** Call it before the content of `element` changes. */
export function holdWhileDragging(store: Store, element: HTMLElement): void {
  const isDragging = store.moment !== null && element.closest(".sw-console")?.querySelector(".sw-timeline:active");
  setStyle(element, "height", isDragging ? getComputedStyle(element).height : "");
}
