// Format numbers and times for people.

const whole = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });
const tenths = new Intl.NumberFormat("en-US", { maximumFractionDigits: 1, signDisplay: "negative" });
const NARROW = "\u202f";

export function count(n: number): string {
  return whole.format(n);
}

export function counted(n: number, what: string): string {
  return `${count(n)} ${what}${n === 1 ? "" : "s"}`;
}

// A number with too many digits for a table, such as 1.700e18.
function short(n: number): string {
  return n.toExponential(3).replace("e+", "e");
}

// The limits are where rounding would add a fourth digit.
function threeDigits(n: number): string {
  if (n < 9.995) return n.toFixed(2);
  if (n < 99.95) return n.toFixed(1);
  return n.toFixed(0);
}

export function rate(n: number): string {
  if (!(n >= 0.05)) return "0";
  for (const [unit, size] of [
    ["G", 1e9],
    ["M", 1e6],
    ["k", 1e4],
  ] as const) {
    if (n >= size * 0.9995) {
      const reduced = n / (unit === "k" ? 1e3 : size);
      return threeDigits(reduced) + NARROW + unit;
    }
  }
  return n < 9.95 ? n.toFixed(1) : whole.format(n);
}

// Between usual paces, so that one item a second or a minute does not flicker between two spans.
const LEAST_IN_SPAN = 0.7;

// Items a second as a number and a span that fits it, such as 15 and "min".
export function inSpan(perSecond: number): [figure: string, span: string] {
  if (!(perSecond > 0) || perSecond >= LEAST_IN_SPAN) return [rate(perSecond), "s"];
  if (60 * perSecond >= LEAST_IN_SPAN) return [rate(60 * perSecond), "min"];
  return [rate(3600 * perSecond), "h"];
}

// Such as 1.9 or 410. The figures that it is for are estimates.
function fewDigits(n: number): string {
  return n < 9.95 ? tenths.format(n) : whole.format(n);
}

function scaled(n: number, units: Record<string, number>): string {
  if (!Number.isFinite(n)) return "–";
  const all = Object.entries(units);
  const [unit, size] = all.find(([, each]) => n >= each * 0.9995) ?? all[all.length - 1];
  return fewDigits(n / size) + NARROW + unit;
}

export function bytes(n: number): string {
  return scaled(n, { TB: 1e12, GB: 1e9, MB: 1e6, kB: 1e3, B: 1 });
}

// A measured length of time in one unit, from nanoseconds to years.
export function elapsed(seconds: number): string {
  if (seconds === 0 || seconds >= 60) return about(seconds);
  return scaled(Number(seconds.toPrecision(2)), { s: 1, ms: 1e-3, µs: 1e-6, ns: 1e-9 });
}

// The number and the unit of a text of this file.
export function apart(text: string): [figure: string, unit: string] {
  const [figure, unit = ""] = text.split(NARROW);
  return [figure, unit];
}

const LONG_COUNT = 10_000;

// A count for a narrow place, such as 9,999 or 12.3 k.
export function shortCount(n: number): string {
  return n < LONG_COUNT ? count(n) : rate(n);
}

export function percent(share: number): string {
  if (!(share > 0)) return `0${NARROW}%`;
  if (share < 0.01) return `<1${NARROW}%`;
  return `${Math.min(100, share >= 0.995 ? 100 : Math.round(share * 100)) + NARROW}%`;
}

const LONG = 1000 * 86_400; // longer times are shown without hours

export function duration(seconds: number): string {
  if (!Number.isFinite(seconds)) return "–";
  const s = Math.max(0, seconds);
  if (s === 0) return `0${NARROW}s`;
  if (s < 0.0995) return `${Math.round(s * 1000) + NARROW}ms`;
  if (s < 9.95) return `${s.toFixed(Number.isInteger(s) ? 0 : 1) + NARROW}s`;
  const full = Math.round(s);
  if (full < 60) return `${full + NARROW}s`;
  if (full < 3600) return pair(full, 60, "min", "s");
  if (s >= LONG) return about(s);
  const minutes = Math.round(s / 60);
  return minutes < 1440 ? pair(minutes, 60, "h", "min") : pair(Math.round(minutes / 60), 24, "d", "h");
}

// An estimated length of time.
export function about(seconds: number): string {
  for (const [unit, size] of [
    ["years", 31_557_600],
    ["d", 86_400],
    ["h", 3600],
    ["min", 60],
  ] as const) {
    if (seconds >= size * 1.95)
      return (seconds < size * 1e9 ? count(Math.round(seconds / size)) : short(seconds / size)) + NARROW + unit;
  }
  return `${Math.round(seconds) + NARROW}s`;
}

function pair(n: number, size: number, large: string, small: string): string {
  const rest = n % size;
  return Math.floor(n / size) + NARROW + large + (rest ? ` ${rest}${NARROW}${small}` : "");
}

export function clock(seconds: number): string {
  return new Date(seconds * 1000).toTimeString().slice(0, 8);
}

// The date and the time of day where the browser is, such as "2026-03-01 04:15:00".
export function dated(seconds: number): string {
  const day = iso(seconds - 60 * new Date(seconds * 1000).getTimezoneOffset())?.slice(0, 10);
  return `${day ?? ""} ${clock(seconds)}`;
}

// The time zone of `clock` and `dated`, such as "UTC+1".
export function zone(seconds: number): string {
  const ahead = -new Date(seconds * 1000).getTimezoneOffset();
  if (!ahead) return "UTC";
  const sign = ahead > 0 ? "+" : "−";
  const hours = Math.floor(Math.abs(ahead) / 60);
  const minutes = Math.abs(ahead) % 60;
  return minutes ? `UTC${sign}${hours}:${minutes}` : `UTC${sign}${hours}`;
}

// In ISO 8601; null if the time is out of range for a Date.
export function iso(seconds: number): string | null {
  const date = new Date(Math.floor(seconds) * 1000);
  return Number.isNaN(date.getTime()) ? null : date.toISOString();
}

// As in showing.py.
const DATES_BEGIN = 1e8; // 1973
const DATES_END = 253_402_300_800; // the year 10000

// Event times in this range are shown as dates. Others count seconds from some start, or have another unit.
export function isDate(seconds: number): boolean {
  return seconds > DATES_BEGIN && seconds < DATES_END;
}

// Dates are in UTC. Tables use `bareTime` and say so in the header.
export function eventTime(seconds: number): string {
  return isDate(seconds) ? `${bareTime(seconds)} UTC` : bareTime(seconds);
}

export function bareTime(seconds: number): string {
  if (Number.isNaN(seconds)) return "–";
  if (!Number.isFinite(seconds)) return seconds > 0 ? "the end" : "the beginning";
  if (isDate(seconds)) return (iso(seconds) ?? "").slice(0, 19).replace("T", " ");
  if (Math.abs(seconds) >= DATES_END) return `${short(seconds) + NARROW}s`;
  return `${tenths.format(seconds) + NARROW}s`;
}

export function capital(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
