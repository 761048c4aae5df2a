// The colours of a chart's lines, and their smoothing over long spans.

/** As the first `COLOURS` in jupyter/charts/canvas.py, whose test simulates colour blindness. */
export const COLOURS = ["#2f79d5", "#03bcc2", "#8c3e91", "#928b04", "#b387fa", "#446720", "#b65a98", "#71a479"];

const LONG_SPAN = 120; // seconds
/** A span has at least so many windows of a mean. */
const WINDOWS = 16;

/** Return different colours for these lines. Each keeps the one that `known` has for it, unless that is taken. */
export function coloursOf(names: string[], known: Map<string, string>): string[] {
  const free = new Set(COLOURS);
  const take = (colour = "") => (free.delete(colour) ? colour : null);
  const kept = names.map((name) => take(known.get(name)));
  return names.map((name, i) => {
    const colour = kept[i] ?? take([...free][0]) ?? COLOURS[0];
    known.set(name, colour);
    return colour;
  });
}

/** Return which of these rising lengths a mean should cover in a chart of `span` seconds; 0 for no smoothing. */
export function windowFor(span: number, lengths: number[]): number {
  return span >= LONG_SPAN ? (lengths.findLast((length) => length <= span / WINDOWS) ?? 0) : 0;
}

/** Return the mean over `seconds` around each value. It narrows towards gaps and ends, so a steady rise stays straight. */
export function smoothed(times: number[], values: number[], seconds: number): number[] {
  return values.map((value, i) => {
    const isNear = (other: number) =>
      Number.isFinite(values[other]) && Math.abs(times[other] - times[i]) <= seconds / 2;
    let total = value;
    let reach = 0;
    while (isNear(i - reach - 1) && isNear(i + reach + 1)) {
      reach += 1;
      total += values[i - reach] + values[i + reach];
    }
    return total / (2 * reach + 1);
  });
}
