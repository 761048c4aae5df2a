// The way of a change: from the draft to the kernel, through its barrier and verification, to the outcome.

import type { Preview } from "../run/generated_answers.js";
import { Draft, type Form, type Setting, type Value } from "./form.js";

export interface Reply {
  stage: string;
  reason?: string;
  form?: Form;
  outcome?: "applied" | "rolled_back" | "failed";
  version?: number;
  verified?: number;
  problems?: Record<string, string[]>;
  notes?: string[];
  preview?: Preview;
}

export type Ask = (verb: string, options: Record<string, unknown>, onReply: (reply: Reply) => void) => void;

export interface Outcome {
  title: string;
  lines: string[];
  trouble: boolean;
}

/** A preview. It is under way as long as it has neither an answer nor a refusal. */
export interface Trial {
  /** The values and the version that it is about. */
  of: string;
  calls: boolean;
  preview?: Preview;
  refusal?: string;
}

interface Pending {
  seen: number;
  verify: number;
  // When the page learned that the change is in force, in milliseconds.
  since?: number;
}

export class Editor {
  readonly draft = new Draft();
  form: Form | null = null;
  pending: Pending | null = null;
  outcome: Outcome | null = null;
  unreadable = "";
  private lastTrial: Trial | null = null;
  private asked = 0;
  private answered = 0;

  constructor(
    private readonly ask: Ask,
    private readonly changed: () => void,
  ) {}

  get edited(): Setting[] {
    return this.form?.settings.filter((setting) => this.draft.differs(setting)) ?? [];
  }

  private get entered(): Record<string, Value> {
    return Object.fromEntries(this.edited.map((each) => [each.name, this.draft.value(each)]));
  }

  private get subject(): string {
    return JSON.stringify([this.form?.version, this.entered]);
  }

  /** The preview of exactly what is entered now. */
  get trial(): Trial | null {
    return this.lastTrial?.of === this.subject ? this.lastTrial : null;
  }

  get isPreviewing(): boolean {
    return this.trial !== null && !this.trial.preview && this.trial.refusal === undefined;
  }

  preview(calls = false): void {
    if (this.isPreviewing) return;
    const begun = { of: this.subject, calls };
    this.lastTrial = begun;
    this.ask("settings-preview", { entered: this.entered, calls }, ({ stage, preview, reason, problems = {} }) => {
      if (stage === "queued" || this.lastTrial !== begun) return;
      const refusal = `No preview: ${reason ?? Object.values(problems).flat().join("; ")}`;
      this.lastTrial = preview ? { ...begun, preview } : { ...begun, refusal };
      this.changed();
    });
    this.changed();
  }

  refresh(then?: () => void): void {
    const turn = ++this.asked;
    this.ask("settings", {}, ({ stage, form, reason }) => {
      if (stage === "queued") return;
      if (turn > this.answered) {
        if (form && form.version !== this.form?.version) this.outcome = null; // it is about an earlier version
        this.answered = turn;
        this.form = form ?? this.form;
        this.unreadable = reason ?? "";
        if (this.pending && form && form.version > this.pending.seen) this.pending.since ??= performance.now();
      }
      then?.();
      this.changed();
    });
  }

  apply(why: string, verify: number, applied: () => void): void {
    const { entered } = this;
    this.change("settings-apply", { entered, why }, verify, () => {
      this.draft.applied(entered);
      applied();
    });
  }

  // Going back is not verified: a rollback of it would bring back the values that the user wants to be rid of.
  restore(version: number, why: string, applied: () => void): void {
    this.change("settings-restore", { version, why }, 0, applied);
  }

  private change(verb: string, options: Record<string, unknown>, verify: number, applied: () => void): void {
    if (!this.form) return;
    const pending = { seen: this.form.version, verify };
    this.pending = pending;
    this.outcome = null;
    this.draft.refusals.clear();
    this.ask(verb, { ...options, ...pending }, (reply) => {
      if (reply.stage === "queued") return;
      // The new form comes first, so that no field jumps back to its old value for a moment.
      this.refresh(() => {
        if (reply.outcome === "applied") applied();
        if (this.pending !== pending) return; // it was undone while it was verified
        this.pending = null;
        this.outcome = outcomeOf(reply, options.version);
        for (const [name, said] of Object.entries(reply.problems ?? {})) this.draft.refusals.set(name, said.join("\n"));
      });
    });
    this.changed();
  }
}

function outcomeOf(
  { outcome, version, verified, reason, problems = {}, notes = [] }: Reply,
  restored: unknown,
): Outcome {
  const fields = Object.keys(problems).filter(Boolean);
  const general = problems[""] ?? [];
  const reasons = reason ? [reason, ...general] : general;
  const how = restored ? `, with the values of version ${restored}` : "";
  // A note may tell of a setback, such as a yield that has fallen, for which no change is rolled back.
  const verdict = notes.length ? "It was kept after a watch of" : "The run did no worse for";
  const watched = verified && !reasons.length ? ` ${verdict} ${Number(verified.toFixed(1))} s.` : "";
  const titles = {
    applied: `Version ${version} is in force${how}.${watched}`,
    rolled_back: "Rolled back: the earlier values are in force again.",
    failed: "The run failed after the change.",
  };
  const see = fields.length ? ` See ${fields.join(", ")}.` : "";
  // With a `reason`, the answer of a remote run may have been lost, so the change may be in force.
  const refused = reason ? "The request failed." : `Not applied.${see}`;
  const trouble = outcome !== "applied" || reasons.length > 0;
  return { title: outcome ? titles[outcome] : refused, lines: [...reasons, ...notes], trouble };
}
