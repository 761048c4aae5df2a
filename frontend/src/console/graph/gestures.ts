// Pan by dragging and zoom by Ctrl and the wheel. The wheel alone belongs to the notebook.

import type { Camera } from "./camera.js";
import type { Point } from "./layout/blocks.js";

/** Pixels that the pointer may move during a click. */
const SHAKE = 4;
const MAIN_BUTTON = 0;

export function followPointer(drawing: SVGElement, camera: Camera): void {
  let last: Point | null = null;
  drawing.addEventListener("pointerdown", (event) => {
    const beginsDrag = event.button === MAIN_BUTTON && event.isPrimary && !camera.seesAll;
    last = beginsDrag ? { x: event.clientX, y: event.clientY } : null;
  });
  drawing.addEventListener("pointermove", (event) => {
    if (!event.buttons) last = null;
    if (!last) return;
    const x = last.x - event.clientX;
    const y = last.y - event.clientY;
    if (!drawing.hasPointerCapture(event.pointerId) && Math.hypot(x, y) < SHAKE) return;
    drawing.setPointerCapture(event.pointerId); // this also keeps the click from the node on which the drag began
    last = { x: event.clientX, y: event.clientY };
    camera.pan(x, y);
  });
  const zoom = (event: WheelEvent) => {
    if (!event.ctrlKey && !event.metaKey) return; // a pinch on a touchpad comes with ctrlKey
    event.preventDefault();
    const { left, top } = drawing.getBoundingClientRect();
    const amount = Math.max(-25, Math.min(25, event.deltaY));
    camera.zoom(Math.exp(-amount / 100), { x: event.clientX - left, y: event.clientY - top });
  };
  drawing.addEventListener("wheel", zoom, { passive: false });
}
