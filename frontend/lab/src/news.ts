// Which failures and findings are new to the user. The browser remembers the others, for all its pages and over reloads.

import type { Run } from "./runs.js";

const KEY = "streamweave-lab:told";
const REMEMBERED = 2000;
const LONGEST = 140; // characters that JupyterLab shows of a notification

type Troubled = Pick<Run, "key" | "name" | "started" | "tone" | "why" | "findings">;

export class News {
  /** Serves alone where the browser refuses to store anything. */
  private told = new Set<string>();

  constructor(private storage: () => Pick<Storage, "getItem" | "setItem"> = () => localStorage) {}

  /** Return one message about what is new in a run, or "". None of it is new afterwards. */
  take(run: Troubled, place: string): string {
    const hasFailed = run.tone === "failed";
    const troubles = hasFailed ? [{ id: "failed", text: run.why }] : (run.findings ?? []);
    // An attached process keeps its key when it is started again.
    const fresh = troubles.filter(({ id }) => this.isNew(`${run.key} ${run.started} ${id}`));
    if (!fresh.length) return "";
    const found = fresh.length === 1 ? "has a finding" : `has ${fresh.length} new findings`;
    const message = `${run.name}${place && ` in ${place}`} ${hasFailed ? "has failed" : found}: ${fresh[0].text}`;
    return message.length > LONGEST ? `${message.slice(0, LONGEST - 1).replace(/\s\S{0,20}$/, "")}…` : message;
  }

  private isNew(id: string): boolean {
    if (this.told.has(id)) return false;
    this.told.add(id);
    try {
      const stored = this.storage().getItem(KEY)?.split("\n") ?? [];
      if (stored.includes(id)) return false;
      this.storage().setItem(KEY, [...stored, id].slice(-REMEMBERED).join("\n"));
    } catch {
      // The storage is full or forbidden.
    }
    return true;
  }
}
