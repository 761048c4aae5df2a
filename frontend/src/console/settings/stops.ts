// The values at which a slider stops: round numbers within the limits of a setting.

import type { Setting } from "./form.js";

const MOST = 1000;
const ROUND = [1, 1.2, 1.5, 2, 2.5, 3, 4, 5, 6, 7, 8, 9];

// Return the stops in rising order; none unless there are limits on both sides. The value in force is one of them.
export function stopsOf({ kind, limits, value }: Setting): number[] {
  const low = limits.ge ?? limits.gt;
  const high = limits.le ?? limits.lt;
  if (low === undefined || high === undefined || low >= high) return [];
  const whole = kind === "integer";
  const unitOfKind = whole ? 1 : 0;
  const unit = limits.step ?? unitOfKind;
  const firstFactor = low || 1;
  // On an even scale from 1 to a million, all values below 5,000 would share the first pixel.
  const wide = !limits.step && low >= 0 && high / firstFactor > MOST;
  const all = wide ? byFactors(firstFactor, high) : even(low, high, unit);
  if (!limits.step) all.push(low, high);
  if (value !== null) all.push(Number(value));
  const fits = (n: number) => {
    if (n === limits.gt || n === limits.lt) return false;
    if (whole && !Number.isInteger(n)) return false;
    return n >= low && n <= high;
  };
  return [...new Set(all)].filter(fits).sort((a, b) => a - b);
}

export function nearest(stops: number[], n: number): number {
  return stops.reduce((best, stop, i) => (Math.abs(stop - n) < Math.abs(stops[best] - n) ? i : best), 0);
}

function even(low: number, high: number, unit: number): number[] {
  const power = Math.ceil(Math.log10((high - low) / (unit || 1) / (MOST - 1)));
  const step = unit ? unit * 10 ** Math.max(0, power) : 10 ** power;
  return Array.from({ length: MOST + 1 }, (_, i) => tidy((Math.floor(low / step) + i) * step));
}

function byFactors(low: number, high: number): number[] {
  const first = Math.floor(Math.log10(low));
  const powers = Array.from({ length: Math.ceil(Math.log10(high)) - first }, (_, i) => 10 ** (first + i));
  return powers.flatMap((power) => ROUND.map((n) => tidy(n * power)));
}

function tidy(n: number): number {
  return Number(n.toPrecision(14));
}
