// A table or a chart tells the kernel what it wants to see, for as long as it is on the screen.

import { announce } from "../shared/comm.js";
import { watchVisibility } from "../shared/visibility.js";

const RENEW = 20_000;

type Listener<Answer> = (answer: Answer, buffers: DataView[]) => void;

export interface Model<Answer> {
  on(event: string, listener: Listener<Answer>): void;
  off(event: string, listener: Listener<Answer>): void;
  send(message: object): void;
}

export interface Viewer<Answer> {
  element: HTMLElement;
  query(): object;
  show: Listener<Answer>;
  /** Called when the kernel is gone. */
  lost(): void;
}

export class Lease<Answer extends { view?: string; ended?: boolean; stale?: boolean }> {
  /** After the end of its run a view has all that it needs, and asks only if it wants something else. */
  ended = false;
  private readonly id = Math.random().toString(36).slice(2);
  private visible = false;
  private watching = false;
  private readonly listeners: [string, Listener<Answer>][];
  private readonly unwatch: () => void;
  private readonly renewal: ReturnType<typeof setInterval>;
  private readonly leave: () => void;

  constructor(
    private readonly model: Model<Answer>,
    private readonly viewer: Viewer<Answer>,
  ) {
    this.listeners = [
      ["msg:custom", (answer, buffers) => answer.view === this.id && this.show(answer, buffers)],
      ["msg:custom", (answer) => answer.stale && this.ask()],
      ["comm:close", () => viewer.lost()],
      ["comm_live_update", () => viewer.lost()],
    ];
    for (const [event, listener] of this.listeners) model.on(event, listener);
    this.unwatch = watchVisibility(viewer.element, (isVisible) => {
      this.visible = isVisible;
      this.report();
    });
    this.renewal = setInterval(this.report, RENEW);
    this.leave = announce(model);
  }

  /** Send the query now, or as soon as the view can be seen. */
  ask(): void {
    this.ended = false;
    this.report();
  }

  close(): void {
    clearInterval(this.renewal);
    this.unwatch();
    for (const [event, listener] of this.listeners) this.model.off(event, listener);
    this.visible = false;
    this.report();
    this.leave();
  }

  private show(answer: Answer, buffers: DataView[]): void {
    this.ended ||= Boolean(answer.ended);
    this.viewer.show(answer, buffers);
  }

  private readonly report = (): void => {
    const { visible } = this;
    if (!this.ended && (visible || this.watching)) {
      try {
        this.model.send({ do: "see", view: this.id, query: visible ? this.viewer.query() : null });
      } catch {
        this.viewer.lost();
      }
    }
    this.watching = visible;
  };
}
