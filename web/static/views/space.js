// Where the space is, and who may use how much of it.

import { ask } from "../ask.js";
import { limits, ofQuota, share } from "../figures.js";
import { element } from "../parts/dom.js";
import { answered, facts, fill, section, state } from "../parts/panel.js";
import { table } from "../parts/table.js";
import { bytes, count, name, plural, time } from "../parts/text.js";
import { known } from "../safety.js";
import { servers } from "./columns.js";
import { charts, spanChoice } from "./history.js";
import { inParts } from "./list.js";
import { holdTable } from "./mirrors.js";

export const title = "Space and quotas";

export const draw = () => answered(ask("status"), (s) => {
  if (!known(s)) return element("p", { class: "empty" }, "No leader has told of space since this master runs.");
  const x = s.space, trash = s.trash?.real ?? 0, part = (text, n) => [text, fill(share(n, x.total_bytes), bytes(n))];
  return [
    element("p", { class: "sentence" }, element("strong", null, `${bytes(x.free_bytes)} free`), ` of ${bytes(x.total_bytes)}, on chunkservers that are up.`),
    facts([
      part(s.snapshots ? "files and snapshots, with all copies" : "files, with all copies", Math.max(0, x.used_bytes - trash)),
      ["only in snapshots", s.snapshots && `up to ${bytes(s.snapshots.frees.real)}`],
      part("trash, with all copies", trash),
      ["in the trash", s.trash ? plural(s.trash.inodes, "object") : "nothing"],
      ["sizes of all files", bytes(s.inodes.bytes)],
      ["files", count(s.inodes.files)], ["directories", count(s.inodes.dirs)],
      ["removed, but open", s.inodes.orphans > 0 && plural(s.inodes.orphans, "file")],
      ["shared by clones and snapshots", s.chunks.saved > 0 ? `${plural(s.chunks.saved, "chunk")} more would be needed without` : "nothing"],
    ]),
    s.snapshots && section("Snapshots", snapshots(s.snapshots)),
    s.snapshots?.mirrors && section("Kept for mirrors", holdTable(s.snapshots.mirrors)),
    section("Quotas", quotas(s)),
    section("Over time", spanChoice("month"), charts("", { first: "month", chosen: ["Space", "Inodes and chunks"] })),
    section("Fullest chunkservers", table({ name: "servers", label: "chunkservers", rows: s.servers, sort: "-used",
      columns: servers.filter((c) => ["server", "state", "used", "free", "chunks"].includes(c.name)) })),
  ];
});

const snapState = (r) => r.held_up ? "held up" : r.overdue_since ? "overdue" : r.versions > r.limit / 2 ? "near the limit" : "ok";

const snapshots = ({ roots, notable }) => table({ name: "snapshots", label: "directories", rows: notable, sort: "-space",
  more: roots > notable.length && element("p", null, `${count(roots - notable.length)} others hold less.`), columns: [
    { name: "directory", value: (r) => r.path, cell: (r) => name(r.path) },
    { name: "state", value: snapState, cell: (r) => state(snapState(r)) },
    { name: "snapshots", value: (r) => r.count, cell: (r) => count(r.count), figure: true },
    { name: "schedule keeps", value: (r) => r.keep ?? "" },
    { name: "space", value: (r) => r.frees?.real ?? 0, cell: (r) => r.frees ? `up to ${bytes(r.frees.real)}` : "", figure: true },
    { name: "largest", value: (r) => r.largest ?? "", cell: (r) => name(r.largest ?? "") },
    { name: "versions", value: (r) => r.versions, cell: (r) => fill(share(r.versions, r.limit), count(r.versions)), figure: true },
  ] });

// quotas shows all of them, or those in the status when this master does not list them.
function quotas(s) {
  if (ask("quotas").absent && s.quotas) return quotaTable(s.quotas.worst, s.quotas.total > s.quotas.worst.length && element("p", null, `${count(s.quotas.total - s.quotas.worst.length)} others are less full.`));
  return inParts("quotas", "quotas", {}, quotaTable);
}

const amount = (of, n) => n === undefined ? "" : of === "inodes" ? count(n) : bytes(n);

const quotaTable = (list, more) => table({ name: "quotas", label: "limits", rows: list.flatMap(limits), sort: "-full", empty: "There are no quotas.", more, columns: [
  { name: "of", value: (l) => ofQuota(l.quota), cell: (l) => name(ofQuota(l.quota)) },
  { name: "limits", value: (l) => l.of },
  { name: "full", value: (l) => l.share, cell: (l) => fill(l.share), figure: true },
  { name: "state", value: (l) => l.full ? "exceeded" : l.since ? "over the soft limit" : l.share > 0.9 ? "nearly full" : "ok", cell: (l) =>
    l.full ? state("exceeded") : l.since ? state("exceeded", `over the soft limit since ${time(l.since)}`) : state(l.share > 0.9 ? "nearly full" : "ok") },
  { name: "used", value: (l) => l.used, cell: (l) => amount(l.of, l.used), figure: true },
  { name: "soft limit", value: (l) => l.soft, cell: (l) => amount(l.of, l.soft), figure: true },
  { name: "hard limit", value: (l) => l.hard, cell: (l) => amount(l.of, l.hard), figure: true },
] });
