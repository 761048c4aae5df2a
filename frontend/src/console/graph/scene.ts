// All figures of one layout, and the way of the keyboard through them. The drawing is a single stop for Tab.

import { setAttribute, setText, svg } from "../parts/dom.js";
import type { Camera } from "./camera.js";
import { type CardFigure, cardFigure } from "./cards.js";
import type { Figure, Setting } from "./figure.js";
import { foldHandle, partFrame } from "./folds.js";
import { centre, overlap } from "./geometry.js";
import { kept } from "./layout/blocks.js";
import type { Placed } from "./layout/place.js";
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
    this.linkThroughPorts();
    const handles = new Map<number, SVGGElement>();
    for (const group of groups) {
      const frame = placed.frames.get(group);
      const card = shape.cardOf[group.nodes[0]];
      if (frame) this.element.append(partFrame(group, frame, fold));
      else if (!shape.cards[card].group && group.nodes.length > 2)
        handles.set(card, foldHandle(group, placed.boxes[card], fold));
    }
    const wires = (asTags: boolean) => this.wires.filter((_, i) => shape.wires[i].isTag === asTags);
    for (const figure of [...wires(false), ...this.cards, ...wires(true), ...this.ports]) this.add(figure);
    this.element.append(...handles.values());
    for (const [i, { element }] of this.cards.entries()) {
      element.addEventListener("pointerenter", () => this.light(i));
      element.addEventListener("pointerleave", () => this.light(-1));
    }
    this.focused = this.cards[0];
    this.focused.element.setAttribute("tabindex", "0");
  }

  /** Make the ports, and link cards and wires. A folded card and a tag have no ports. */
  private linkThroughPorts(): void {
    const { shape, placed } = this.setting;
    const ports = new Map<string, Figure>();
    shape.wires.forEach(({ from, to, out, into }, wire) => {
      const end = (card: number, port: string | null, way: "in" | "out") => {
        const { nodes, group } = shape.cards[card];
        const at = placed.ways[wire].at(way === "out" ? 0 : -1);
        if (group || port === null || !at) return [];
        return [kept(ports, `${card} ${way} ${port}`, () => portFigure(this.setting, nodes[0], port, way, at))];
      };
      const passed = [
        this.cards[from],
        ...end(from, out, "out"),
        this.wires[wire],
        ...end(to, into, "in"),
        this.cards[to],
      ];
      for (let i = 1; i < passed.length; i += 1) this.links.push([passed[i - 1], passed[i]]);
    });
    this.ports.push(...ports.values());
  }

  /** Light the wires and tags of a card up, so that the eye can follow them. */
  private light(card: number): void {
    setAttribute(this.element, "data-lit", card >= 0);
    for (const [i, { from, to }] of this.setting.shape.wires.entries())
      setAttribute(this.wires[i].element, "data-lit", from === card || to === card);
  }

  private get figures(): Figure[] {
    return [...this.wires, ...this.cards, ...this.ports];
  }

  update(found: Set<number>): void {
    const { shape, selection, flow, store } = this.setting;
    const { view, scale } = this.camera;
    const near = scale >= FAR;
    // A browser paints what is out of view too, and that costs more than all the rest.
    const isSeen = (figure: Figure) => {
      const seen = figure === this.focused || overlap(view, figure.bounds ?? figure.box);
      setAttribute(figure.element, "data-away", !seen);
      return seen;
    };
    setAttribute(this.element, "transform", `scale(${scale}) translate(${-view.x} ${-view.y})`);
    setAttribute(this.element, "data-far", !near);
    setAttribute(this.element, "data-stepped", flow.way.size > 0);
    for (const figure of [...this.wires, ...this.ports]) if (isSeen(figure)) figure.update(near);
    this.marked = this.cards.map((card, i) => {
      const { nodes } = shape.cards[i];
      const isFound = nodes.some((node) => found.has(node));
      card.update(isSeen(card) && near);
      setAttribute(card.element, "data-found", isFound);
      return isFound || nodes.some((node) => selection.has(node) || flow.way.has(store.topology.nodes[node].name));
    });
  }

  /** Bring the card of a node onto the paper, and return its element. */
  reveal(node: number): Element {
    const { box, element } = this.cards[this.setting.shape.cardOf[node]];
    this.camera.reveal(box);
    return element;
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
    next.element.scrollIntoView({ block: "nearest" });
  }

  /** Unfold the focused card, or fold the part of the focused node, or else the smallest group around it. */
  foldFocused(): void {
    const { shape, groups, fold } = this.setting;
    const card = shape.cards.find((_, i) => this.cards[i] === this.focused);
    if (!card) return;
    const group =
      card.group ??
      groups.find((each) => each === card.frames.at(-1)) ??
      groups.findLast(({ nodes }) => nodes.includes(card.nodes[0]));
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
