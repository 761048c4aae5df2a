// The form as the kernel sends it, and what the user has changed in it. Values are texts; null means "not set".

export type Value = string | null;
export type Limits = Partial<Record<"ge" | "gt" | "le" | "lt" | "step", number>>;

export interface Setting {
  name: string;
  kind: "integer" | "number" | "duration" | "boolean" | "choice" | "text" | "texts" | "numbers" | "json";
  value: Value;
  source: string;
  description: string;
  optional: boolean;
  limits: Limits;
  choices: string[];
  fixed: string;
  /** The node of which it is an argument; "" for a field of the Config. */
  node: string;
  unit: string;
  /** The value of an argument in the code, where the page knows it. */
  inCode?: Value;
}

export function isTuned({ node, source }: Setting): boolean {
  return node !== "" && source !== "code";
}

export type Difference = [name: string, old: string, next: string];

export interface Version {
  id: number;
  version: number | null;
  outcome: string;
  at: number;
  who: string;
  why: string;
  restores: number | null;
  notes: string[];
  changes: Difference[];
}

export interface Form {
  settings: Setting[];
  sections: Record<string, string>;
  version: number;
  before: number | null;
  history: Version[];
  note: string;
}

// What was entered and not yet applied. It is kept apart from the form, so that a newer form cannot overwrite it.
export class Draft {
  readonly entered = new Map<string, Value>();
  readonly refusals = new Map<string, string>();

  enter(setting: Setting, value: Value): void {
    this.refusals.delete(setting.name);
    if (value === setting.value) this.entered.delete(setting.name);
    else this.entered.set(setting.name, value);
  }

  value(setting: Setting): Value {
    const entered = this.entered.get(setting.name);
    return entered === undefined || setting.fixed ? setting.value : entered;
  }

  differs(setting: Setting): boolean {
    return this.value(setting) !== setting.value;
  }

  mistake(setting: Setting): string {
    return this.differs(setting) ? mistakeIn(setting, this.value(setting)) : "";
  }

  // Forget the values that are in force now, but not what was typed after they were sent.
  applied(sent: Record<string, Value>): void {
    for (const [name, value] of Object.entries(sent)) if (this.entered.get(name) === value) this.entered.delete(name);
  }

  clear(): void {
    this.entered.clear();
    this.refusals.clear();
  }
}

const NUMBER = /^\s*[-+]?(\d+\.?\d*|\.\d+)(e[-+]?\d+)?\s*$/i;
const DURATION = /^\s*(\+?\.?\d|P[T\d])/i; // only how one begins

// Return what the page can tell is wrong with a value. The run checks the rest.
export function mistakeIn({ kind, limits }: Setting, value: Value): string {
  if (value === null) return "";
  if (kind === "numbers") {
    const wrong = value.split("\n").findIndex((line) => line.trim() && !NUMBER.test(line));
    return wrong < 0 ? "" : `Line ${wrong + 1} must be one number.`;
  }
  if (kind === "duration") return DURATION.test(value) ? "" : "Must be a duration, such as 70s or 2min.";
  if (kind !== "integer" && kind !== "number") return "";
  const n = NUMBER.test(value) ? Number(value) : Number.NaN;
  if (kind === "integer" && !Number.isInteger(n)) return "Must be a whole number.";
  if (!Number.isFinite(n)) return "Must be a number, such as 1.5.";
  const { ge = -Infinity, gt = -Infinity, le = Infinity, lt = Infinity } = limits;
  const isHighEnough = n >= ge && n > gt;
  const isLowEnough = n <= le && n < lt;
  if (isHighEnough && isLowEnough) return "";
  return `Must be ${limitsText(limits)}.`;
}

export function limitsText(limits: Limits): string {
  const words = { ge: "at least", gt: "above", le: "at most", lt: "below", step: "a multiple of" };
  const given = (Object.keys(words) as (keyof Limits)[]).filter((key) => limits[key] !== undefined);
  if (String(given) === "ge,le") return `${limits.ge} to ${limits.le}`;
  return given.map((key) => `${words[key]} ${limits[key]}`).join(" and ");
}

export function shown({ kind }: Setting, value: Value): string {
  if (value === null) return "not set";
  if (kind === "texts" || kind === "numbers") return `[${value.split("\n").filter(Boolean).join(", ")}]`;
  const text = kind === "choice" ? value.replace(/^"(.*)"$/, "$1") : value;
  return text || '""';
}
