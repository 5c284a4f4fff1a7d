// Turns figures, times and names into text for people.

import { element } from "./dom.js";

const unknown = "–";
const round = (n) => n.toFixed(n < 99.5 ? 1 : 0);

export function bytes(n) {
  if (!Number.isFinite(n)) return unknown;
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
  let i = 0;
  while (n >= 1023.5 && i < units.length - 1) { n /= 1024; i++; }
  return (i ? round(n) : n.toFixed(0)) + " " + units[i];
}

export const bytesRate = (n) => Number.isFinite(n) ? bytes(n) + "/s" : unknown;
export const count = (n) => Number.isFinite(n) ? n.toLocaleString("en", { maximumFractionDigits: n < 10 ? 1 : 0 }) : unknown;
export const rate = (n) => Number.isFinite(n) ? count(n) + "/s" : unknown;
export const percent = (share) => Number.isFinite(share) ? (100 * share).toFixed(share > 0 && share < 0.0995 ? 1 : 0) + " %" : unknown;
export const plural = (n, one, many) => `${count(n)} ${n === 1 ? one : many ?? one + "s"}`;

// duration takes seconds: microseconds to years, in at most two units.
export function duration(s) {
  if (!Number.isFinite(s)) return unknown;
  if (s === 0) return "0 s";
  if (s < 0.001) return round(s * 1e6) + " µs";
  if (s < 1) return round(s * 1000) + " ms";
  if (s < 60) return (s < 9.95 ? s.toFixed(1).replace(".0", "") : s.toFixed(0)) + " s";
  const units = [["year", 31557600], ["day", 86400], ["h", 3600], ["min", 60]];
  const i = units.findIndex(([, size]) => s >= size), [unit, size] = units[i];
  let whole = Math.floor(s / size), rest = "";
  if (i < units.length - 1 && whole < 10) {
    const [small, smaller] = units[i + 1], n = Math.floor((s - whole * size) / smaller);
    if (n > 0) rest = ` ${n} ${named(small, n)}`;
  }
  return `${whole} ${named(unit, whole)}${rest}`;
}

const named = (unit, n) => unit.length > 3 && n !== 1 || unit === "day" && n !== 1 ? unit + "s" : unit;

// time takes nanoseconds since 1970: the hour, and the day unless it is today.
export function time(ns) {
  if (!ns) return "never";
  const t = new Date(ns / 1e6), clock = t.toLocaleTimeString("en-GB");
  return t.toDateString() === new Date().toDateString() ? clock : day(t) + " " + clock;
}

// date is the day of such a time.
export const date = (ns) => ns ? day(new Date(ns / 1e6)) : "never";

// day is a date that all countries read in the same way.
export const day = (t) => `${t.getFullYear()}-${String(t.getMonth() + 1).padStart(2, "0")}-${String(t.getDate()).padStart(2, "0")}`;

// visible writes as in Go what would not be seen, or turn around what stands beside it. A lone surrogate
// \udcNN is how the master's JSON has a byte that is not UTF-8.
export function visible(text) {
  return String(text ?? "").replace(/[\p{Cc}\udc80-\udcff\u061c\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff]/gu, (c) => {
    const short = { "\n": "\\n", "\t": "\\t", "\r": "\\r" }[c], code = c.codePointAt(0).toString(16).replace(/^dc/, "");
    return short ?? (code.length <= 2 ? "\\x" + code.padStart(2, "0") : "\\u" + code.padStart(4, "0"));
  });
}

// name is a name from a user or another host, whose writing direction changes nothing around it.
// Where it is cut off the pointer shows all of it.
export function name(text) {
  const shown = visible(text);
  return element("bdi", { title: shown.length > 24 && shown }, shown);
}

// value writes a figure in one of the units that wire.Series has.
export function value(n, unit) {
  if (n === null || n === undefined) return unknown;
  switch (unit) {
    case "bytes": return bytes(n);
    case "bytes/s": return bytesRate(n);
    case "1/s": return rate(n);
    case "seconds": return duration(n);
    case "share": return percent(n);
    default: return count(n);
  }
}
