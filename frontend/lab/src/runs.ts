// The runs of all kernels, as the server last listed them. A hidden page does not ask.

import { Poll } from "@lumino/polling";
import { Signal } from "@lumino/signaling";
import type { PanelRow } from "./generated.js";
import { messageOf, request } from "./server.js";

export type { Figure, PanelIncident } from "./generated.js";
export type Verb = PanelRow["verbs"][number];
export type Tone = PanelRow["tone"];

/** What an older package in the kernel does not give. */
type Newer = "series" | "ended" | "started" | "figures" | "findings" | "late";
export type Run = Omit<PanelRow, Newer> & Partial<Pick<PanelRow, Newer>>;

export interface KernelRuns {
  id: string;
  runs?: Run[];
  refused?: string;
}

const FOR_PANEL = 1000;
const FOR_LIGHT = 5000;

export class Runs {
  kernels: KernelRuns[] = [];
  problem = "";
  readonly changed = new Signal<this, void>(this);
  private watchers = new Set<object>();
  private poll = new Poll({ factory: () => this.read(), frequency: { interval: FOR_LIGHT, max: 120_000 } });

  /** Ask more often while the panel or a tab is visible. */
  watch(watcher: object, closely: boolean): void {
    if (closely) this.watchers.add(watcher);
    else this.watchers.delete(watcher);
    this.poll.frequency = { ...this.poll.frequency, interval: this.watchers.size ? FOR_PANEL : FOR_LIGHT };
    if (closely) this.refresh();
  }

  refresh(): void {
    void this.poll.refresh();
  }

  private async read(): Promise<void> {
    try {
      const { kernels } = await request<{ kernels: KernelRuns[] }>("runs");
      this.kernels = kernels.filter((kernel) => kernel.refused || kernel.runs?.length);
      this.problem = "";
    } catch (error) {
      this.kernels = [];
      this.problem = messageOf(error);
      throw error; // the poll then waits longer
    } finally {
      this.changed.emit();
    }
  }
}
