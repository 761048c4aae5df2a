// All figures of one layout, and the way of the keyboard through them. The drawing is a single stop for Tab.

import { setAttribute, setText, svg } from "../dom.js";
import type { Camera } from "./camera.js";
import { type CardFigure, cardFigure, foldHandle } from "./cards.js";
import type { Figure, Setting } from "./figure.js";
import { centre, overlap, type Placed } from "./place.js";
import { portFigure, wireFigure } from "./wires.js";

/** Below this scale texts cannot be read, and are left out. */
const FAR = 0.5;

export class Scene {
  readonly element = svg("g");
  readonly placed: Placed;
  readonly cards: CardFigure[];
  /** The cards that are found, chosen, or on the way of a step. */
  marked: boolean[] = [];
  focused: Figure;
  private readonly wires: Figure[];
  private readonly ports: Figure[] = [];
  /** Pairs of figures that an item passes one after the other. */
  private readonly links: [Figure, Figure][] = [];

  constructor(
    private readonly setting: Setting,
    private readonly camera: Camera,
  ) {
    const { shape, placed, groups, fold } = setting;
    this.placed = placed;
    this.cards = shape.cards.map((_, i) => cardFigure(setting, i));
    this.wires = shape.wires.map((_, i) => wireFigure(setting, i));
    for (const socket of placed.sockets.toSorted((a, b) => a.wires[0] - b.wires[0])) {
      const card = this.cards[socket.card];
      const port = portFigure(setting, socket);
      const link = (inner: Figure, outer: Figure) =>
        this.links.push(socket.way === "out" ? [inner, outer] : [outer, inner]);
      for (const wire of socket.wires) link(port ?? card, this.wires[wire]);
      if (!port) continue;
      link(card, port);
      this.ports.push(port);
    }
    for (const figure of this.figures) this.add(figure);
    for (const group of groups) {
      const card = shape.cardOf[group.nodes[0]];
      if (!shape.cards[card].group) this.element.append(foldHandle(group, placed.boxes[card], fold));
    }
    this.focused = this.cards[0];
    this.focused.element.setAttribute("tabindex", "0");
  }

  private get figures(): Figure[] {
    return [...this.wires, ...this.cards, ...this.ports];
  }

  update(found: Set<number>): void {
    const { shape, selection, flow, store } = this.setting;
    const { view, scale } = this.camera;
    const near = scale >= FAR;
    // A browser paints what is out of view too, and that costs more than all the rest.
    const isSeen = (figure: Figure, box = figure.box) => {
      const seen = figure === this.focused || overlap(view, box);
      setAttribute(figure.element, "data-away", !seen);
      return seen;
    };
    setAttribute(this.element, "transform", `scale(${scale}) translate(${-view.x} ${-view.y})`);
    setAttribute(this.element, "data-far", !near);
    setAttribute(this.element, "data-stepped", flow.way.size > 0);
    for (const [i, wire] of this.wires.entries()) if (isSeen(wire, this.placed.routes[i].bounds)) wire.update(near);
    for (const port of this.ports) if (isSeen(port)) port.update(near);
    this.marked = this.cards.map((card, i) => {
      const { nodes } = shape.cards[i];
      const isFound = nodes.some((node) => found.has(node));
      card.update(isSeen(card) && near);
      setAttribute(card.element, "data-found", isFound);
      return isFound || nodes.some((node) => selection.has(node) || flow.way.has(store.topology.nodes[node].name));
    });
  }

  reveal(node: number): void {
    this.camera.reveal(this.cards[this.setting.shape.cardOf[node]].box);
  }

  /** Focus the figure that is `like` one of an earlier layout, or else the card of `node`. */
  focus(node: number, like?: Figure): void {
    const figure = this.figures.find(({ name }) => name === like?.name) ?? this.cards[this.setting.shape.cardOf[node]];
    figure.element.focus({ preventScroll: true });
  }

  /** Move the focus. Along the flow it follows the items; across, it visits all figures of its kind, layer by layer. */
  walk(x: number, y: number): void {
    const [along, across] = this.placed.direction === "down" ? (["y", "x"] as const) : (["x", "y"] as const);
    const move = { x, y };
    let next: Figure | undefined;
    if (move[along] > 0) next = this.links.find(([from]) => from === this.focused)?.[1];
    else if (move[along] < 0) next = this.links.find(([, to]) => to === this.focused)?.[0];
    else {
      const kinds: Figure[][] = [this.cards, this.wires, this.ports];
      const apart = (a: Figure, b: Figure, axis: "x" | "y") => Math.round(centre(a.box)[axis] - centre(b.box)[axis]);
      const row = kinds
        .find((kind) => kind.includes(this.focused))
        ?.toSorted((a, b) => apart(a, b, along) || apart(a, b, across));
      next = row?.[row.indexOf(this.focused) + move[across]];
    }
    if (!next) return;
    this.camera.reveal(next.box);
    next.element.focus({ preventScroll: true });
  }

  /** Collapse the smallest group around the focused node, or expand the focused group. */
  foldFocused(): void {
    const { shape, groups, fold } = this.setting;
    const card = shape.cards.find((_, i) => this.cards[i] === this.focused);
    if (!card) return;
    const group = card.group ?? groups.findLast(({ nodes }) => nodes.includes(card.nodes[0]));
    if (group) fold(group);
  }

  private add(figure: Figure): void {
    const { element } = figure;
    const title = svg("title", {}, figure.name);
    element.prepend(title);
    element.setAttribute("role", "button");
    element.setAttribute("tabindex", "-1");
    element.setAttribute("data-name", figure.name);
    element.addEventListener("pointermove", () => setText(title, figure.hint()));
    element.addEventListener("pointerleave", () => setText(title, figure.name)); // screen readers say the title
    element.addEventListener("click", () => {
      element.focus({ preventScroll: true }); // a browser does not do it where text around the figure is selected
      figure.press();
    });
    element.addEventListener("focus", () => {
      this.focused.element.setAttribute("tabindex", "-1");
      this.focused = figure;
      element.setAttribute("tabindex", "0");
      if (element.matches(":focus-visible")) this.camera.reveal(figure.box);
    });
    this.element.append(element);
  }
}
