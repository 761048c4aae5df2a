// The connection to the kernel: passes messages to the store, sends requests, and reports whether the page is visible.

import type { Answer, Content, Fields, Present, Topology } from "./messages.js";
import { Store } from "./store.js";
import { Travel } from "./travel.js";

const RENEW = 20_000;

/** The part of anywidget's model that the console uses. */
export interface Model {
  get(name: string): unknown;
  send(message: unknown): void;
  on(event: string, listener: Listener): void;
  off(event: string, listener: Listener): void;
}

type Listener = (content: Content, buffers?: DataView[]) => void;
type OnAnswer = (answer: Answer, buffers: DataView[]) => void;

export interface View {
  nodes?: string[];
}

export class Link {
  readonly page = Math.random().toString(36).slice(2);
  /** It is replaced if the process is restarted with another graph. The views are then made again. */
  store: Store;
  readonly onNewGraph = new Set<() => void>();
  readonly travel = new Travel(this);
  private readonly waiting = new Map<string, OnAnswer>();
  private readonly views = new Set<View>();
  private readonly readers = new Set<(content: Content) => void>();
  private readonly listeners: [string, Listener][];
  private readonly renewal: ReturnType<typeof setInterval>;
  private pressed = 0;

  constructor(private readonly model: Model) {
    const present = model.get("present") as Present;
    this.store = new Store({ ...(model.get("topology") as Topology), ...present.shape });
    this.store.replace(present, viewOf(model.get("history") as ArrayBufferView));
    this.listeners = [
      ["msg:custom", (content, buffers) => this.receive(content, (buffers ?? []).map(viewOf))],
      ["comm:close", () => this.store.lost()],
      ["comm_live_update", () => this.store.lost()], // the kernel restarts; a later message shows that it is back
    ];
    for (const [event, listener] of this.listeners) model.on(event, listener);
    this.renewal = setInterval(() => this.views.size && this.report(true), RENEW);
    if (!this.store.ended) this.report(false); // the kernel then keeps the history, also of a console below the screen
  }

  close() {
    clearInterval(this.renewal);
    for (const [event, listener] of this.listeners) this.model.off(event, listener);
    this.views.clear();
    this.report(false);
  }

  // Call `listener` with each message that is no answer; it has the news of the services. Returns how to stop that.
  onContent(listener: (content: Content) => void): () => void {
    this.readers.add(listener);
    return () => this.readers.delete(listener);
  }

  private replace(present: Present, history: DataView) {
    const topology = { ...this.store.topology, ...present.shape };
    const isOther = JSON.stringify(topology) !== JSON.stringify(this.store.topology);
    if (isOther) this.store = new Store(topology);
    this.store.replace(present, history);
    if (isOther) for (const listener of this.onNewGraph) listener();
  }

  private receive(content: Content, buffers: DataView[]) {
    this.store.gone = false;
    if (content.frame) this.store.frame(content, buffers[0]);
    else if (content.present) this.replace(content.present, buffers[0]);
    else if (content.beat || content.advice || content.ended_incidents) this.store.beat(content);
    else if (content.unreadable) this.store.changed(content.unreadable);
    else if (content.answer) this.answer(content as Answer, buffers);
    if (!content.answer) for (const reader of this.readers) reader(content);
  }

  // Note whether a view is visible. The kernel needs to know when the first one appears or the last one disappears, and
  // which nodes are chosen in those that are visible.
  setVisible(view: View, visible: boolean) {
    const before = this.views.size > 0;
    const nodes = String(this.nodes());
    if (visible) this.views.add(view);
    else this.views.delete(view);
    const after = this.views.size > 0;
    if (before !== after) this.store.noteMessage(); // measure silence from now on
    if (before !== after || nodes !== String(this.nodes())) this.report(after);
  }

  // Ask for the numbers of these nodes on each shard, in place of those that the view has asked for before.
  choose(view: View, nodes: string[]) {
    view.nodes = nodes;
    if (this.views.has(view) && this.store.shards.size) this.report(true);
  }

  private nodes() {
    return [...this.views].flatMap((view) => view.nodes ?? []);
  }

  private report(visible: boolean) {
    this.send({ do: "see", page: this.page, visible, nodes: this.nodes(), ended: this.store.ended });
  }

  // Send a request. `onAnswer` is called when it is queued, and again with its result.
  request(verb: string, options: Fields = {}, onAnswer: OnAnswer = () => {}) {
    this.pressed += 1;
    const id = `${this.page}-${this.pressed}`;
    this.waiting.set(id, onAnswer);
    this.send({ do: verb, id, ...options });
  }

  private answer(content: Answer, buffers: DataView[]) {
    const onAnswer = this.waiting.get(content.answer);
    if (content.stage !== "queued") this.waiting.delete(content.answer);
    onAnswer?.(content, buffers);
  }

  send(message: Fields) {
    try {
      this.model.send(message);
    } catch {
      this.store.lost(); // there is no kernel
    }
  }
}

function viewOf(bytes?: ArrayBufferView | ArrayBuffer): DataView {
  if (bytes instanceof ArrayBuffer) return new DataView(bytes);
  return bytes instanceof DataView
    ? bytes
    : new DataView(bytes?.buffer ?? new ArrayBuffer(0), bytes?.byteOffset, bytes?.byteLength);
}
