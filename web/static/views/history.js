// The charts of what a master remembers: which figures share one, and what they are called.

import { here, place } from "../address.js";
import { ask } from "../ask.js";
import { chart } from "../parts/chart.js";
import { element } from "../parts/dom.js";
import { answered, choice } from "../parts/panel.js";
import { visible } from "../parts/text.js";

const spans = { hour: "Hour", day: "Day", month: "Month", years: "Years" };

// chosenSpan is how far charts go back: as the address says, or at first.
const chosenSpan = (first) => Object.keys(spans).find((s) => s === place().args.span) ?? first;

export const spanChoice = (first = "hour") => choice("Time", Object.entries(spans).map(([span, text]) => [text, here({ span, at: "" }), span === chosenSpan(first)]));

// Charts in the order in which they stand, with the figures in each and what those are called there.
const known = {
  Data: { read_bytes_rate: "read", write_bytes_rate: "written" },
  "Calls of programs": { ops_rate: "" },
  Operations: { read_ops_rate: "read", write_ops_rate: "write", sync_ops_rate: "sync" },
  Latency: { read_seconds: "read", write_seconds: "write", sync_seconds: "sync" },
  Space: { used_bytes: "used", trash_bytes: "trash", free_bytes: "free", total_bytes: "total" },
  "Chunks to repair": { chunks_under_goal: "too few copies", chunks_missing: "missing", chunks_replicating: "being copied" },
  "Requests that wait": { queue: "" },
  Errors: { errors: "" },
  Metadata: { metadata_reads_rate: "read", metadata_changes_rate: "changed" },
  Connected: { chunkservers: "chunkservers", mounts: "mounts" },
  "Inodes and chunks": { inodes: "inodes", chunks: "chunks" },
  "How busy the master is": { master_busy: "" },
  "Memory of the master": { master_memory_bytes: "" },
};

// arranged lists charts, each as [title, [[name, series], ...]]. A figure that this page does not know has its own.
function arranged(series) {
  const rest = new Map(series.map((s) => [s.name, s])), list = [];
  for (const [title, names] of Object.entries(known)) {
    const lines = Object.entries(names).filter(([n]) => rest.has(n)).map(([n, text]) => [text, rest.get(n)]);
    if (lines.length) list.push([title, lines]);
    for (const n in names) rest.delete(n);
  }
  return [...list, ...[...rest.values()].map((s) => [visible(s.name).replaceAll("_", " "), [["", s]]])];
}

const fewest = 60; // values that charts show at least

// begun leaves out the time before anything was known, as of a new cluster.
function begun(series) {
  const length = Math.max(0, ...series.map((s) => s.values?.length ?? 0));
  const first = Math.min(length, ...series.map((s) => s.values?.findIndex((v) => v !== null) ?? -1).filter((i) => i >= 0));
  return series.map((s) => ({ ...s, values: (s.values ?? []).slice(Math.min(first, Math.max(0, length - fewest))) }));
}

const drawn = new WeakMap(); // by answer: charts see by their lines that there is nothing new to draw

function chartsIn(h) {
  if (!drawn.has(h)) {
    drawn.set(h, arranged(begun(h.series)).map(([title, lines]) => ({
      title, unit: lines[0][1].unit, step: h.step_seconds, end: h.end, lines: lines.map(([name, s]) => ({ name, values: s.values })),
    })));
  }
  return drawn.get(h);
}

// charts draws the figures of the cluster, of a chunkserver (its identity) or of a disk (that, "/" and its path).
// chosen picks some by title; without it there are all. span is for charts that the address does not choose it for.
export function charts(of, { chosen, marks, first = "hour", span = chosenSpan(first) } = {}) {
  return answered(ask("history", { of, span }), (h) => {
    const list = chartsIn(h).filter((c) => !chosen || chosen.includes(c.title));
    if (!list.length) return element("p", { class: "empty" }, "Nothing is known of that time.");
    return element("div", { class: "charts" }, list.map((c) => chart({ ...c, marks })));
  });
}

// failovers marks the changes of the leading master, the newest first. A master without events knows only the last one.
export function failovers(s) {
  const logged = ask("events", { kind: "master-failover", count: 100 }).value?.events.filter((e) => e.kind === "master-failover") ?? [];
  const list = logged.length ? logged : s?.failover?.from ? [s.failover] : [];
  return list.map(({ time }) => ({ time, text: "failover" })).reverse();
}
