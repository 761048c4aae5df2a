// The panel Graph: the drawing of a run, with the tools to find one's way in it.

import "./graph.css";
import { h, type Part, setAttribute, setStyle, setText, setVisible, svg } from "../parts/dom.js";
import { counted } from "../parts/format.js";
import { linkWriter, plain, type Writer } from "../parts/names.js";
import type { Selected, Selection } from "../parts/selection.js";
import { alarms } from "../run/findings.js";
import type { Store } from "../run/store.js";
import { Camera } from "./camera.js";
import { finder } from "./finder.js";
import { Flow } from "./flow.js";
import { followPointer } from "./gestures.js";
import { foldedAtFirst, type Group, groupsOf, mainGroupsOf, without } from "./groups.js";
import { Lettering } from "./lettering.js";
import { Overview } from "./overview.js";
import { type Paper, paperFor } from "./paper.js";
import { Scene } from "./scene.js";
import { type Shape, shapeOf } from "./shape.js";

const ZOOM = 1.3;
const PAN = 80; // pixels
/** In a tab of its own, the drawing leaves so many pixels for its caption. */
const BELOW = 28;
/** Pixels of the screen that JupyterLab's bars, a cell of one line and the caption take. */
const AROUND = 192;
const ARROWS: Record<string, [number, number]> = {
  ArrowLeft: [-1, 0],
  ArrowRight: [1, 0],
  ArrowUp: [0, -1],
  ArrowDown: [0, 1],
};
const KEYS = "Arrows move between nodes, ports and edges, and pan with Shift. Enter opens one. C folds or unfolds.";

export function graphPanel(store: Store, selection: Selection): Part & { tools: HTMLElement } {
  const panel = new GraphPanel(store, selection);
  return { element: panel.element, tools: panel.tools, update: () => panel.update(), close: () => panel.close() };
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
  readonly tools: HTMLElement;
  private readonly camera = new Camera(() => this.draw());
  private readonly overview = new Overview(this.camera);
  private readonly drawing = svg("svg", { class: "sw-drawing", role: "group", "aria-description": KEYS });
  private readonly paper = h("div", { class: "sw-paper" }, this.drawing, this.overview.element);
  private readonly caption = h("p", { class: "sw-legend sw-short" });
  private readonly foldAll = h("button", {
    type: "button",
    class: "sw-button",
    onclick: () => this.setFolded(this.isAllFolded() ? [] : this.mainGroups),
  });
  private readonly fitAll = tool("Fit", "Fit the whole graph", "0; again to go back", () => this.fit());
  private readonly listening = new AbortController();
  // In the next frame, because a new height inside the observer's callback is reported as an error.
  private readonly resizes = new ResizeObserver(() => requestAnimationFrame(() => this.resize()));
  private readonly finder: ReturnType<typeof finder>;
  private readonly flow: Flow;
  private readonly write: Writer;
  private readonly groups: Group[];
  private readonly mainGroups: Group[];
  private folded: Group[];
  private shape: Shape;
  private sheet: Paper | undefined;
  private scene: Scene | null = null;
  private room = { width: 0, height: 0 };
  /** The height at which the drawing ends with the screen. */
  private highest = 0;
  private outer: Element | null = null;
  /** Whether the user has asked for all of a drawing that is higher. */
  private isWhole = false;
  private chosen: Selected | null = null;
  private found = new Set<number>();
  /** The node that stays in view when the layout changes. */
  private anchor = 0;
  private hasShownFailure = false;
  /** The worst incident and the moment for which its root was last brought into view. */
  private shown: { incident?: string; moment: number | null } = { moment: null };

  constructor(
    private readonly store: Store,
    private readonly selection: Selection,
  ) {
    const { topology } = store;
    this.write = linkWriter(store, selection);
    this.flow = new Flow(store);
    this.groups = groupsOf(topology);
    this.mainGroups = mainGroupsOf(topology, this.groups);
    this.folded = foldedAtFirst(topology, this.groups);
    this.shape = shapeOf(topology, this.groups, this.folded);
    this.finder = finder(
      topology.nodes,
      (found, current) => this.mark(found, current),
      (node) => this.open(node),
    );
    this.tools = h(
      "div",
      { class: "sw-graph-tools" },
      this.finder.element,
      this.groups.length > 0 && this.foldAll,
      tool("−", "Zoom out", "-, or Ctrl and the wheel", () => this.camera.zoom(1 / ZOOM)),
      tool("+", "Zoom in", "+, or Ctrl and the wheel", () => this.camera.zoom(ZOOM)),
      this.fitAll,
    );
    this.element = h("div", { class: "sw-graph" }, this.paper, this.caption);
    const size = `${counted(topology.nodes.length, "node")}, ${counted(topology.edges.length, "edge")}`;
    setAttribute(this.drawing, "aria-label", `graph ${topology.graph}: ${size}`);
    this.drawing.addEventListener("keydown", (event) => {
      if (event.ctrlKey || event.metaKey || event.altKey) return;
      if (this.press(event)) event.preventDefault();
    });
    followPointer(this.drawing, this.camera);
    this.resizes.observe(this.paper);
    addEventListener("resize", () => this.resize(), { signal: this.listening.signal });
  }

  update(): void {
    this.flow.read(this.selection.mode);
    const caption = this.flow.caption();
    this.write(this.caption, caption);
    setAttribute(this.caption, "title", plain(caption));
    if (!this.scene) this.resize();
    if (this.scene && !this.hasShownFailure) this.showFailure();
    if (this.scene) this.showRoot();
    this.draw();
    if (this.chosen !== this.selection.current) this.follow();
  }

  close(): void {
    this.resizes.disconnect();
    this.listening.abort();
  }

  private draw(): void {
    if (!this.scene) return;
    this.scene.update(this.found);
    setAttribute(this.drawing, "data-pans", !this.camera.seesAll);
    setAttribute(this.fitAll, "aria-pressed", String(this.isWhole && this.camera.seesAll));
    if (this.sheet?.hasMap) this.overview.update(this.scene);
  }

  private resize(): void {
    const width = this.paper.clientWidth;
    if (width === 0) return;
    const tab = this.element.closest("[data-sw-fill]");
    const outer = tab ?? this.element.closest(".sw-console") ?? this.element;
    if (outer !== this.outer) this.resizes.observe(outer); // it also tells when the strip above grows
    this.outer = outer;
    const above = this.paper.getBoundingClientRect().top - outer.getBoundingClientRect().top + outer.scrollTop;
    // An output in a frame of its own is as high as its content, so that says nothing about the screen.
    const screenHeight = self === top ? innerHeight : 0.85 * screen.height;
    const highest = Math.floor((tab ? tab.clientHeight - BELOW : screenHeight - AROUND) - above);
    if (width === this.room.width && highest === this.highest) return;
    const keepsAnchor = !this.isSteered() || (this.chosen && width !== this.room.width);
    this.highest = highest;
    this.room = { width, height: tab ? Math.max(0, highest) : 0 };
    this.layOut();
    if (keepsAnchor) this.scene?.reveal(this.anchor);
  }

  /** Whether the user has moved the view, by hand, by keys or by a search. */
  private isSteered(): boolean {
    return this.camera.isMoved || this.found.size > 0 || this.drawing.matches(":has(:focus-visible)");
  }

  private layOut(): void {
    if (this.room.width === 0) return;
    const { store, selection, flow, shape, camera, groups } = this;
    this.sheet = paperFor(shape, this.room, this.isWhole ? Infinity : this.highest, this.sheet);
    const { placed, height, hasMap } = this.sheet;
    const before = this.scene;
    const hadFocus = this.drawing.matches(":focus-within");
    if (placed !== before?.placed) {
      const lettering = new Lettering(getComputedStyle(this.paper).fontFamily);
      const fold = (group: Group, node?: number) => this.fold(group, node);
      this.scene = new Scene({ store, selection, flow, shape, placed, groups, lettering, fold }, camera);
      this.drawing.replaceChildren(this.scene.element);
    }
    setAttribute(this.drawing, "data-direction", placed.direction);
    setStyle(this.paper, "height", `${height}px`);
    setVisible(this.overview.element, hasMap);
    setText(this.foldAll, this.isAllFolded() ? "Unfold all" : "Fold all");
    camera.frame(this.sheet, placed.boxes[shape.cardOf[this.anchor]]);
    if (hadFocus && this.scene !== before) this.scene?.focus(this.anchor, before?.focused);
  }

  /** Show everything. The paper grows if it must, so that the names stay readable. The second time it shrinks again. */
  private fit(): void {
    this.isWhole = this.isWhole ? !this.camera.seesAll : Boolean(this.sheet?.hasMap);
    this.layOut();
    if (!this.sheet?.hasMap) this.camera.fit();
    this.element.scrollIntoView({ block: "nearest" });
  }

  private setFolded(groups: Group[]): void {
    this.folded = groups;
    this.shape = shapeOf(this.store.topology, this.groups, groups);
    this.sheet = undefined;
    this.layOut();
  }

  private isAllFolded(): boolean {
    const { cards, cardOf } = this.shape;
    return this.mainGroups.every(({ nodes }) => nodes.every((node) => cards[cardOf[node]].group));
  }

  private fold(group: Group, node = group.nodes[0]): void {
    this.anchor = node;
    this.setFolded(
      this.folded.includes(group) ? this.folded.filter((each) => each !== group) : [...this.folded, group],
    );
    this.scene?.focus(node);
    this.scene?.reveal(node).scrollIntoView({ block: "nearest" });
  }

  /** Bring a node onto the paper, also out of folds, and return its card. The branches next to its own stay folded. */
  private show(node: number): Element | undefined {
    this.anchor = node;
    if (this.shape.cards[this.shape.cardOf[node]].group)
      this.setFolded(this.folded.flatMap((group) => without(group, node)));
    return this.scene?.reveal(node);
  }

  /** Show the node at which the run has failed. While the run works, no card moves. */
  private showFailure(): void {
    if (!this.store.over) return;
    const node = this.store.topology.nodes.findIndex((_, i) => this.store.node(i).state === "failed");
    this.hasShownFailure = node >= 0;
    if (node >= 0) this.show(node);
  }

  /** Pan to where a new worst incident began. In the present, a view that the user has moved or works in stays. */
  private showRoot(): void {
    const { summary, moment, topology } = this.store;
    const worst = alarms(summary).find(({ node }) => node);
    const hasTravelled = moment !== this.shown.moment;
    if (!hasTravelled && worst?.id === this.shown.incident) return;
    this.shown = { incident: worst?.id, moment };
    const root = topology.nodes.findIndex(({ name }) => name === worst?.node);
    if (root < 0 || (!hasTravelled && (this.isSteered() || this.selection.current))) return;
    this.anchor = root;
    this.camera.isMoved = false;
    this.scene?.reveal(root);
  }

  /** Show what was chosen elsewhere, by a link or in a table. What was chosen in the drawing is in view already. */
  private follow(): void {
    this.chosen = this.selection.current;
    const node = this.store.topology.nodes.findIndex(({ name }) => name === this.selection.node);
    if (node < 0) return;
    this.anchor = node;
    this.camera.isMoved &&= !this.selection.isLink;
    if (this.selection.isLink) this.show(node)?.scrollIntoView({ block: "nearest" });
    else if (!this.drawing.matches(":focus-within")) this.scene?.reveal(node);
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
    else if (key === "0") this.fit();
    else if (key === "/") this.finder.focus();
    else return false;
    return true;
  }
}
