// The panel Graph: the drawing of a run, with the tools to find one's way in it.

import "./graph/graph.css";
import { h, type Part, setAttribute, setLongText, setStyle, setText, setVisible, svg } from "./dom.js";
import { counted } from "./format.js";
import { arrange, Camera } from "./graph/camera.js";
import { cardWidth } from "./graph/cards.js";
import { finder } from "./graph/finder.js";
import { Flow } from "./graph/flow.js";
import { followPointer } from "./graph/gestures.js";
import { Lettering } from "./graph/lettering.js";
import { Overview } from "./graph/overview.js";
import { type Direction, type Placed, place } from "./graph/place.js";
import { Scene } from "./graph/scene.js";
import { type Group, groupsOf, MANY_NODES, repetitive, type Shape, shapeOf, without } from "./graph/shape.js";
import type { Selected, Selection } from "./selection.js";
import type { Store } from "./store.js";

const ZOOM = 1.3;
const PAN = 80; // pixels
const ARROWS: Record<string, [number, number]> = {
  ArrowLeft: [-1, 0],
  ArrowRight: [1, 0],
  ArrowUp: [0, -1],
  ArrowDown: [0, 1],
};
const KEYS = "Arrows move between nodes, ports and edges, and pan with Shift. Enter opens one. C collapses branches.";

export function graphPanel(store: Store, selection: Selection): Part {
  const panel = new GraphPanel(store, selection);
  return { element: panel.element, update: () => panel.update(), close: () => panel.close() };
}

function tool(text: string, label: string, hint: string, onclick: () => void) {
  return h(
    "button",
    { type: "button", class: "sw-button", "aria-label": label, title: `${label} (${hint})`, onclick },
    text,
  );
}

class GraphPanel {
  readonly element: HTMLElement;
  private readonly camera = new Camera(() => this.draw());
  private readonly overview = new Overview(this.camera);
  private readonly drawing = svg("svg", { class: "sw-drawing", role: "group", "aria-description": KEYS });
  private readonly paper = h("div", { class: "sw-paper" }, this.drawing, this.overview.element);
  private readonly caption = h("p", { class: "sw-legend sw-short" });
  private readonly foldAll = h("button", {
    type: "button",
    class: "sw-button",
    onclick: () => this.foldOrUnfoldAll(),
  });
  // In the next frame, because a new height inside the observer's callback is reported as an error.
  private readonly resizes = new ResizeObserver(() => requestAnimationFrame(() => this.resize()));
  private readonly finder: ReturnType<typeof finder>;
  private readonly flow: Flow;
  private groups: Group[];
  private collapsed: Group[];
  private shape: Shape;
  private layouts: Partial<Record<Direction, Placed>> = {};
  private scene: Scene | null = null;
  private width = 0;
  private chosen: Selected | null = null;
  private found = new Set<number>();
  /** The node that stays in view when the layout changes. */
  private anchor = 0;
  private hasShownFailure = false;

  constructor(
    private readonly store: Store,
    private readonly selection: Selection,
  ) {
    const { topology } = store;
    this.flow = new Flow(store);
    this.groups = groupsOf(topology);
    this.collapsed = repetitive(topology, this.groups);
    this.shape = shapeOf(topology, this.collapsed);
    this.finder = finder(
      topology.nodes,
      (found, current) => this.mark(found, current),
      (node) => this.open(node),
    );
    const tools = h(
      "div",
      { class: "sw-graph-tools" },
      this.finder.element,
      this.groups.length > 0 && this.foldAll,
      tool("−", "Zoom out", "-, or Ctrl and the wheel", () => this.camera.zoom(1 / ZOOM)),
      tool("+", "Zoom in", "+, or Ctrl and the wheel", () => this.camera.zoom(ZOOM)),
      tool("Fit", "Fit the whole graph", "0", () => this.camera.fit()),
    );
    const bar = h("div", { class: "sw-graph-bar" }, this.caption, tools);
    this.element = h("section", { class: "sw-graph", "aria-label": "Graph" }, bar, this.paper);
    const size = `${counted(topology.nodes.length, "node")}, ${counted(topology.edges.length, "edge")}`;
    setAttribute(this.drawing, "aria-label", `graph ${topology.graph}: ${size}`);
    this.drawing.addEventListener("keydown", (event) => {
      if (event.ctrlKey || event.metaKey || event.altKey) return;
      if (this.press(event)) event.preventDefault();
    });
    followPointer(this.drawing, this.camera);
    this.resizes.observe(this.paper);
  }

  update(): void {
    this.flow.read();
    setLongText(this.caption, this.flow.caption());
    if (!this.scene) this.resize();
    if (this.scene && !this.hasShownFailure) this.showFailure();
    if (this.chosen !== this.selection.current) this.follow();
    this.draw();
  }

  close(): void {
    this.resizes.disconnect();
  }

  private draw(): void {
    if (!this.scene) return;
    this.scene.update(this.found);
    const needed = this.shape.cards.length >= MANY_NODES || !this.camera.seesAll;
    setAttribute(this.drawing, "data-pans", !this.camera.seesAll);
    setVisible(this.overview.element, needed);
    if (needed) this.overview.update(this.scene);
  }

  private resize(): void {
    const width = this.paper.clientWidth;
    if (width === 0 || width === this.width) return;
    this.width = width;
    this.layOut();
    if (this.chosen) this.scene?.reveal(this.anchor);
  }

  private layOut(): void {
    if (this.width === 0) return;
    const { store, selection, flow, shape, camera, groups } = this;
    const lettering = new Lettering(getComputedStyle(this.paper).fontFamily);
    const { placed, height } = arrange(this.width, shape.cards.length, (direction) => {
      this.layouts[direction] ??= place(shape, direction, cardWidth(store, lettering));
      return this.layouts[direction];
    });
    const before = this.scene;
    const hadFocus = this.drawing.matches(":focus-within");
    if (placed !== before?.placed) {
      const fold = (group: Group) => this.fold(group);
      this.scene = new Scene({ store, selection, flow, shape, placed, groups, lettering, fold }, camera);
      this.drawing.replaceChildren(this.scene.element);
    }
    setAttribute(this.drawing, "data-direction", placed.direction);
    setStyle(this.paper, "height", `${height}px`);
    setText(this.foldAll, this.collapsed.length ? "Expand branches" : "Collapse branches");
    camera.frame({ width: this.width, height }, placed, placed.boxes[shape.cardOf[this.anchor]]);
    if (hadFocus && this.scene !== before) this.scene?.focus(this.anchor, before?.focused);
  }

  private collapse(groups: Group[]): void {
    this.collapsed = groups;
    this.shape = shapeOf(this.store.topology, groups);
    this.layouts = {};
    this.layOut();
  }

  private foldOrUnfoldAll(): void {
    // Unconnected parts of a graph are parallel too, but one card for everything says little.
    const inner = this.groups.filter(({ nodes }) => nodes.length < this.shape.cardOf.length);
    if (this.collapsed.length) this.collapse([]);
    else this.collapse(inner.length ? inner : this.groups);
  }

  private fold(group: Group): void {
    this.anchor = group.nodes[0];
    this.collapse(this.groups.filter((each) => this.collapsed.includes(each) !== (each === group)));
  }

  /** Bring a node into view, also out of collapsed branches. */
  private show(node: number): void {
    this.anchor = node;
    const others = this.collapsed.filter(({ nodes }) => !nodes.includes(node));
    if (others.length < this.collapsed.length) this.collapse(others);
    this.scene?.reveal(node);
  }

  /** Bring the first node that fails into view. The branches next to its own stay collapsed. */
  private showFailure(): void {
    const node = this.store.topology.nodes.findIndex((_, i) => this.store.node(i).state === "failed");
    if (node < 0) return;
    this.hasShownFailure = true;
    if (this.collapsed.some(({ nodes }) => nodes.includes(node))) {
      const heads = without(this.collapsed, node).map(({ nodes }) => nodes[0]);
      this.groups = without(this.groups, node);
      setVisible(this.foldAll, this.groups.length > 0);
      this.collapse(this.groups.filter(({ nodes }) => heads.includes(nodes[0])));
    }
    this.show(node);
  }

  /** Show what was chosen elsewhere, such as in a table. What was chosen in the drawing is in view already. */
  private follow(): void {
    this.chosen = this.selection.current;
    const node = this.store.topology.nodes.findIndex(({ name }) => name === this.selection.node);
    if (node < 0) return;
    if (this.drawing.matches(":focus-within")) this.anchor = node;
    else this.show(node);
  }

  private mark(found: number[], current: number | undefined): void {
    this.found = new Set(found);
    if (current !== undefined) this.scene?.reveal(current);
    this.draw();
  }

  private open(node: number): void {
    this.show(node);
    this.scene?.focus(node);
    this.selection.select({ kind: "node", name: this.store.topology.nodes[node].name });
  }

  /** Act on a key, and return whether it means something here. */
  private press({ key, shiftKey }: KeyboardEvent): boolean {
    const arrow = ARROWS[key];
    if (arrow && shiftKey) this.camera.pan(arrow[0] * PAN, arrow[1] * PAN);
    else if (arrow) this.scene?.walk(...arrow);
    else if (key === "Enter" || key === " ") this.scene?.focused.press();
    else if (key === "c" || key === "C") this.scene?.foldFocused();
    else if (key === "+" || key === "=") this.camera.zoom(ZOOM);
    else if (key === "-") this.camera.zoom(1 / ZOOM);
    else if (key === "0") this.camera.fit();
    else if (key === "/") this.finder.focus();
    else if (key === "Escape" && this.selection.current) this.selection.select(null);
    else return false;
    return true;
  }
}
