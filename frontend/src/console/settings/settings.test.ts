import { expect, test } from "vitest";
import { Editor, type Reply } from "./editor.js";
import { Draft, type Form, mistakeIn, type Setting } from "./form.js";
import { cellsOf, sinkSentence } from "./preview.js";
import { stopsOf } from "./stops.js";
import { nodesToDraw } from "./tuning.js";

function setting(more: Partial<Setting> = {}): Setting {
  const blank = {
    source: "default",
    description: "",
    optional: false,
    limits: {},
    choices: [],
    fixed: "",
    node: "",
    unit: "",
  };
  return { name: "limit", kind: "number", value: null, ...blank, ...more };
}

function formReply(version: number, value: string): Reply {
  const form: Form = { settings: [setting({ value })], sections: {}, version, before: null, history: [], note: "" };
  return { stage: "done", form };
}

function editing(value: string) {
  const waiting: ((reply: Reply) => void)[] = [];
  const editor = new Editor(
    (_verb, _options, onReply) => waiting.push(onReply),
    () => {},
  );
  const answerNewest = (reply: Reply) => waiting.pop()?.(reply);
  editor.refresh();
  answerNewest(formReply(1, "1"));
  editor.draft.enter(setting(), value);
  editor.apply("", 5, () => {});
  return { editor, answerNewest };
}

test.each([
  { gt: 0, lt: 1 },
  { ge: -60, le: 600 },
  { gt: 0, le: 31536000 },
  { ge: 1e-6, le: 1 },
  { ge: 0.1, le: 30 },
])("a slider for %o stops only at short, valid numbers", (limits) => {
  const stops = stopsOf(setting({ limits })).map(String);
  expect(stops.length).toBeGreaterThan(50);
  expect(stops.filter((stop) => stop.length > 10 || mistakeIn(setting({ limits }), stop))).toEqual([]);
});

test("a slider keeps to whole numbers and multiples, and can return to the value in force", () => {
  expect(stopsOf(setting({ kind: "integer", limits: { gt: 0, le: 3 } }))).toEqual([1, 2, 3]);
  expect(stopsOf(setting({ limits: { ge: 1, le: 16, step: 5 } }))).toEqual([5, 10, 15]);
  expect(stopsOf(setting({ limits: { gt: 0, le: 1e8 }, value: "86400" }))).toContain(86400);
  expect(stopsOf(setting({ limits: { gt: 0 } }))).toEqual([]);
});

test.each(["", "1,5", "0x10", "1e999", "0"])("%j is no number above 0", (text) => {
  expect(mistakeIn(setting({ limits: { gt: 0 } }), text)).toMatch(/^Must be/);
});

test.each(["", "soon", "-5s"])("%j is no duration", (text) => {
  expect(mistakeIn(setting({ kind: "duration" }), text)).toMatch(/^Must be/);
});

test("of hundreds of nodes few are drawn, and the tuned and edited ones are among them", () => {
  const all = Array.from({ length: 300 }, (_, i) => setting({ name: `tune.n${i}.lag`, node: `n${i}`, source: "code" }));
  const draft = new Draft();
  all[250].source = "runtime";
  draft.enter(all[299], "5");
  const drawn = nodesToDraw(all, draft);
  expect([drawn.size, drawn.has("n0"), drawn.has("n250"), drawn.has("n299")]).toEqual([20, true, true, true]);
});

test("what is typed during a verification stays when that ends", () => {
  const { editor, answerNewest } = editing("2");
  editor.draft.enter(setting(), "3");
  answerNewest({ stage: "done", outcome: "applied", version: 2 });
  answerNewest(formReply(2, "2"));
  expect(editor.edited.map((each) => editor.draft.value(each))).toEqual(["3"]);
  expect(editor.outcome?.trouble).toBe(false);
});

test.each([
  [[], "The run did no worse for 5 s."],
  [["the yield of valid is 0.8%, down from 100%"], "It was kept after a watch of 5 s."],
])("a verified change with the notes %j says %j", (notes, verdict) => {
  const { editor, answerNewest } = editing("2");
  answerNewest({ stage: "done", outcome: "applied", version: 2, verified: 5, notes });
  answerNewest(formReply(2, "2"));
  expect(editor.outcome).toMatchObject({ title: `Version 2 is in force. ${verdict}`, lines: notes });
});

test("a change that was rolled back stays in the form, to be corrected", () => {
  const { editor, answerNewest } = editing("2");
  answerNewest({ stage: "done", outcome: "rolled_back", problems: { "": ["worse"] } });
  answerNewest(formReply(3, "1"));
  expect(editor.edited).toHaveLength(1);
  expect(editor.outcome).toMatchObject({ trouble: true, lines: ["worse"] });
});

test("a form that arrives late does not replace a newer one", () => {
  const { editor, answerNewest } = editing("2");
  editor.refresh();
  editor.refresh();
  answerNewest(formReply(3, "3"));
  answerNewest(formReply(2, "2"));
  expect(editor.form?.version).toBe(3);
});

test("a preview is asked for once, and shown only with the values that it is about", () => {
  const waiting: ((reply: Reply) => void)[] = [];
  const editor = new Editor(
    (_verb, _options, onReply) => waiting.push(onReply),
    () => {},
  );
  editor.form = formReply(1, "1").form ?? null;
  editor.draft.enter(setting(), "2");
  editor.preview();
  editor.preview();
  expect(waiting).toHaveLength(1);
  editor.draft.enter(setting(), "3");
  expect(editor.trial).toBeNull();
  editor.preview();
  waiting[0]({ stage: "refused", reason: "about 2" });
  expect(editor.isPreviewing).toBe(true);
  waiting[1]({ stage: "refused", problems: { limit: ["too high"] } });
  expect(editor.trial?.refusal).toBe("No preview: too high");
  editor.form = formReply(2, "1").form ?? null;
  expect(editor.trial).toBeNull();
});

test("a changed row shows each field that has changed, come or gone", () => {
  const row = (fields: Record<string, string>) => ({
    text: "whole",
    cells: Object.entries(fields).map(([name, text]) => ({ name, text, is_number: false })),
  });
  expect(Object.fromEntries(cellsOf(row({ a: "1", b: "3", d: "5" }), row({ a: "1", b: "2", c: "4" })))).toEqual({
    a: { text: "1" },
    b: { text: "3", was: "2" },
    c: { text: "", was: "4" },
    d: { text: "5", was: "" },
  });
  expect([...cellsOf(row({}), row({}))]).toEqual([["item", { text: "whole" }]]);
});

test.each([
  [2, 2, null, null, "would get the same 2 rows."],
  [2, 1, "big", null, "would get 1 row instead of 2. The first difference is at big."],
  [0, 0, null, "risk", "is not reached, because the preview stops before risk."],
  [1, 1, null, "risk", "would get the same 1 row. Other rows are missing here, because the preview stops before risk."],
])("a sink with %d and %d rows has its sentence", (before, after, first_difference, stopped_before, sentence) => {
  const rows = { before: { count: before, first: [] }, after: { count: after, first: [] } };
  expect(sinkSentence({ rows, first_difference, stopped_before }).replace(/\s/g, " ")).toBe(sentence);
});
