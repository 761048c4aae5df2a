// The map of the whole drawing, with a frame around the part that is seen. A click or a drag moves that frame.

import { h, setAttribute, svg } from "../parts/dom.js";
import type { Camera } from "./camera.js";
import type { Placed } from "./layout/place.js";
import { MAP_WIDTH } from "./paper.js";
import type { Scene } from "./scene.js";

export class Overview {
  private readonly cards = svg("path", { class: "sw-map-cards" });
  private readonly marked = svg("path", { class: "sw-map-marked" });
  private readonly low = svg("path", { class: "sw-map-low" });
  private readonly high = svg("path", { class: "sw-map-high" });
  private readonly frame = svg("rect", { class: "sw-map-frame" });
  private readonly map = svg(
    "svg",
    { preserveAspectRatio: "none", width: "100%", height: "100%" },
    this.cards,
    this.frame,
    this.marked,
    this.low,
    this.high,
  );
  readonly element = h("div", { class: "sw-overview", "aria-hidden": "true", hidden: true }, this.map);
  private placed: Placed | null = null;
  private outlines: string[] = [];

  constructor(private readonly camera: Camera) {
    this.element.style.width = `${MAP_WIDTH}px`;
    this.element.addEventListener("pointerdown", (event) => {
      this.element.setPointerCapture(event.pointerId);
      this.steer(event);
    });
    this.element.addEventListener("pointermove", (event) => {
      if (this.element.hasPointerCapture(event.pointerId)) this.steer(event);
    });
  }

  update({ placed, cards, marked }: Scene): void {
    if (placed !== this.placed) this.begin(placed);
    const those = (wanted: (card: number) => boolean) => this.outlines.filter((_, card) => wanted(card)).join("");
    setAttribute(
      this.marked,
      "d",
      those((card) => marked[card]),
    );
    for (const level of ["low", "high"] as const)
      setAttribute(
        this[level],
        "d",
        those((card) => cards[card].trouble === level),
      );
    for (const [name, value] of Object.entries(this.camera.view)) setAttribute(this.frame, name, value);
  }

  private begin(placed: Placed): void {
    this.placed = placed;
    this.outlines = placed.boxes.map(({ x, y, width, height }) => `M${x} ${y}h${width}v${height}h${-width}z`);
    setAttribute(this.map, "viewBox", `0 0 ${placed.width} ${placed.height}`);
    setAttribute(this.cards, "d", this.outlines.join(""));
  }

  private steer({ clientX, clientY }: PointerEvent): void {
    this.camera.isMoved = true;
    this.camera.lookAt(new DOMPoint(clientX, clientY).matrixTransform(this.map.getScreenCTM()?.inverse()));
  }
}
