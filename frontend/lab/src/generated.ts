// Generated from Python by `python -m tests.typescript`. Do not edit.

/** What the side panel shows of a run. */
export interface PanelRow {
  key: string;
  name: string;
  /** What it shares with the runs that replace it. */
  series: string;
  ended: boolean;
  word: string;
  tone: "failed" | "trouble" | "running" | "paused" | "ended";
  why: string;
  facts: string;
  started: number | null;
  figures: Figure[];
  /** Extensions of earlier releases know the incidents by this name. */
  findings: PanelIncident[];
  note: string;
  verbs: ("pause" | "resume" | "suspend" | "drain" | "stop")[];
  late: DrainWarning | null;
}

/** One main figure, such as ("memory", "605.0 MB", "of 700.0 MB (86%)"). */
export interface Figure {
  name: string;
  value: string;
  detail: string;
}

/** An open incident, as the panel shows it. */
export interface PanelIncident {
  /** It stays the same while the figures in the text change, and if the incident soon returns. */
  id: string;
  title: string;
  text: string;
  /** Whether it is a mere change, or muted. An older package does not say. */
  quiet?: boolean;
}

/** Why a drain with the usual time limit would drop items, and the seconds that are enough. */
export interface DrainWarning {
  text: string;
  enough: number;
}
