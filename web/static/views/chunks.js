// How many copies and parts chunks have, by goal and by class, and which files have lost some.

import { ask } from "../ask.js";
import { element } from "../parts/dom.js";
import { answered, facts, section, state } from "../parts/panel.js";
import { table } from "../parts/table.js";
import { bytes, count, name } from "../parts/text.js";
import { known, repair } from "../safety.js";
import { serverLink } from "./columns.js";
import { inParts } from "./list.js";

export const title = "Chunks";

export const draw = () => answered(ask("status"), (s) => {
  if (!known(s)) return element("p", { class: "empty" }, "No leader has told of chunks since this master runs.");
  const c = s.chunks, r = repair(s.repair);
  return [
    c.missing > 0 && section("Missing chunks", missing(s)),
    facts([
      ["chunks", count(c.total)], [c.stripes ? "copies and parts" : "copies", count(c.copies)], ["with too few copies", count(c.under_goal)], ["with too many copies", count(c.over_goal)],
      ["without a complete copy", count(c.missing)], ["being copied", count(c.replicating)], ["being removed", count(c.deleting)], ["open for writing", count(c.leased)],
      ["with all copies on one host of several", c.on_one_host > 0 && count(c.on_one_host)],
      ["with two copies on one host", c.misplaced?.host > 0 && count(c.misplaced.host)],
      ["with two copies in one rack or zone, against their class", c.misplaced?.apart > 0 && count(c.misplaced.apart)],
      ["with a copy that lacks the labels of their class", c.misplaced?.labels > 0 && count(c.misplaced.labels)],
      ["damaged copies, since the master started", count(c.damaged)],
    ]),
    c.stripes && section("Erasure coding", stripes(c.stripes)),
    section("Repair", r ? element("p", null, element("strong", null, r.what), `. ${r.until}`) : element("p", { class: "empty" }, "There is nothing to copy.")),
    section("By goal and copies", matrix(c.matrix ?? [])),
    s.classes && section("Storage classes", table({ name: "classes", label: "classes", columns: c.stripes ? [...classColumns, coded] : classColumns, rows: classes(s) })),
    c.missing === 0 && section("Missing chunks", element("p", { class: "empty" }, "None: every chunk has a usable copy.")),
  ];
});

const stripes = (t) => facts([
  ["coded chunks", count(t.chunks)], ["parts", count(t.parts)], ["stripes that lack parts", count(t.degraded)],
  ["that cannot lose another part", count(t.endangered)], ["with too few parts to be read", count(t.lost)],
  ["being rebuilt", count(t.rebuilding)], ["misplaced parts", t.misplaced > 0 && count(t.misplaced)],
  ["chunks to be coded, folded or decoded", count(t.waiting)], ["being converted", count(t.converting)],
]);

const figure = (name, key) => ({ name, value: (x) => x[key], cell: (x) => count(x[key]), figure: true });

// classes adds its states to each class of the status, if the master tells them.
function classes(s) {
  const states = new Map((ask("classes").value?.classes ?? []).map((c) => [c.name, c.states]));
  return s.classes.map((c) => ({ ...c, states: states.get(c.name) ?? [] }));
}

const keep = (x) => x.states.find((st) => st.state === "keep");
const unmet = (x) => x.states.filter((st) => !st.can_be_met).map((st) => `${st.state}: ${st.why}`).join("; ");

const coded = { ...figure("coded", "coded"), cell: (x) => count(x.coded ?? 0), about: "chunks that are erasure-coded" };

const mayLose = (s) => !s ? "" : s.hosts === 0 ? "no host" : `${s.hosts} ${s.hosts === 1 ? "host" : "hosts"}${s.rack ? " or a rack" : ", no rack"}`;

const classColumns = [
  { name: "class", value: (x) => x.name, cell: (x) => name(x.name) },
  { name: "rules", value: (x) => x.states.map((st) => x.states.length > 1 ? `${st.state} ${st.rule}` : st.rule).join("; ") },
  { ...figure("copies", "goal"), cell: (x) => x.code ? name(x.code) : count(x.goal) },
  figure("files", "files"), figure("directories", "dirs"), figure("chunks", "chunks"),
  figure("too few copies", "under_goal"), figure("missing", "missing"),
  { name: "may lose", value: (x) => mayLose(x.survives), about: "further losses that all its chunks survive, by where they are now" },
  { name: "can be met", value: (x) => x.can_be_met ? "yes" : "no", cell: (x) => x.can_be_met ? state("yes") : [state("no"), " ", name(unmet(x) || "there are too few chunkservers")] },
  { name: "room", value: (x) => keep(x)?.room, cell: (x) => bytes(keep(x)?.room), figure: true, minor: true, about: "for further files of the class" },
];

// matrix has a row for each goal that chunks have, and a column for each number of copies.
function matrix(rows) {
  const most = Math.max(3, ...rows.map((row) => row.findLastIndex((n) => n > 0))), used = rows.map((row, goal) => ({ row, goal })).filter(({ row }) => row.some((n) => n > 0));
  if (!used.length) return element("p", { class: "empty" }, "There are no chunks.");
  const heads = Array.from({ length: most + 1 }, (_, n) => n === 1 ? "1 copy" : n === 10 ? "10 or more" : `${n} copies`);
  const colour = (n, copies, goal) => !n ? "" : goal === 0 || copies > goal ? "over" : copies === 0 ? "missing" : copies < goal ? "under" : "right";
  return element("div", { class: "scroll" }, element("table", { class: "matrix" },
    element("thead", null, element("tr", null, element("th", { scope: "col" }, "goal"), heads.map((h) => element("th", { scope: "col", class: "figure" }, h)))),
    element("tbody", null, used.map(({ row, goal }) => element("tr", null, element("th", { scope: "row" }, goal === 0 ? "0, being removed" : goal),
      heads.map((_, copies) => element("td", { class: "figure " + colour(row[copies], copies, goal) }, row[copies] ? count(row[copies]) : "")))))));
}

const reasons = { "no-copy": "no copy", "wrong-version": "only old copies", "newer": "only copies that are newer than the master", "few-parts": "too few parts of its stripe" };

// missingColumns are those of wire.MissingChunk; servers by identity.
export const missingColumns = (servers) => [
  { name: "file", value: (c) => (c.paths ?? []).join("\n"), cell: (c) => c.paths?.length ? c.paths.map((p) => element("div", null, name(p))) : "(removed)" },
  { name: "part", value: (c) => c.index, cell: (c) => `from ${bytes(c.index * 2 ** 26)}`, figure: true, about: "each chunk is 64 MiB of a file" },
  { name: "why", value: (c) => reasons[c.why] ?? c.why },
  servers.size > 0 && { name: "may be on", value: (c) => servers.get(c.server)?.addr ?? c.server ?? "", cell: (c) => servers.has(c.server) ? [serverLink(servers.get(c.server)), name(c.disk)] : name(c.server ?? "") },
  { name: "chunk", value: (c) => c.id, cell: (c) => name(c.id), minor: true },
].filter(Boolean);

const missing = (s) => inParts("missing", "chunks", {}, (rows, more) => table({
  name: "missing", label: "chunks", columns: missingColumns(new Map(s.servers.map((x) => [x.id, x]))), rows, more,
}));
