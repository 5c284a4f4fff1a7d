// The mirrors that this cluster receives, and what those of other sites keep here.

import { state } from "../parts/panel.js";
import { table } from "../parts/table.js";
import { bytes, count, duration, name, time } from "../parts/text.js";

const stateOf = (m) => m.verified?.differences ? "differs" : m.newest?.lost ? "lacks files" : m.late ? "overdue" : m.newest ? "ok" : "empty";

export const mirrorTable = (rows) => table({ name: "mirrors", label: "mirrors", rows, sort: "-age", columns: [
  { name: "directory", value: (m) => m.path, cell: (m) => name(m.path) },
  { name: "state", value: stateOf, cell: (m) => state(stateOf(m)) },
  { name: "source", value: (m) => m.source ?? "", cell: (m) => name(m.source ?? "") },
  { name: "snapshot", value: (m) => m.newest?.name ?? "", cell: (m) => name(m.newest?.name ?? "") },
  { name: "age", value: (m) => m.age_seconds, cell: (m) => duration(m.age_seconds), figure: true },
  { name: "left", value: (m) => m.progress?.bytes_left ?? 0, cell: (m) => m.progress?.bytes_left ? `up to ${bytes(m.progress.bytes_left)}` : "", figure: true },
  { name: "verified", value: (m) => m.verified?.time ?? 0, cell: (m) => m.verified ? time(m.verified.time) : "never" },
] });

export const holdTable = (rows) => table({ name: "holds", label: "mirrors", rows, sort: "-age", columns: [
  { name: "credential", value: (h) => h.credential },
  { name: "directory", value: (h) => h.path, cell: (h) => name(h.path) },
  { name: "snapshots", value: (h) => h.count, cell: (h) => count(h.count), figure: true },
  { name: "oldest", value: (h) => h.oldest, cell: (h) => name(h.oldest) },
  { name: "age", value: (h) => h.age_seconds, cell: (h) => duration(h.age_seconds), figure: true },
] });
