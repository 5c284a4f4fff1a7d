// What an operator wants to know first: is all data safe, what is wrong, what mends it, and who is busy.

import { link } from "../address.js";
import { ask } from "../ask.js";
import { disks, mean, most, moved, share } from "../figures.js";
import { element } from "../parts/dom.js";
import { answered, fill, section, state } from "../parts/panel.js";
import { table } from "../parts/table.js";
import { bytes, count, duration, name, plural, time } from "../parts/text.js";
import { advice, known, marks, problems, repair, safety } from "../safety.js";
import * as columns from "./columns.js";
import { charts, failovers } from "./history.js";
import { mirrorTable } from "./mirrors.js";
import { moves, moveTable } from "./moves.js";

export const title = "Overview";

export function draw() {
  const status = ask("status"), { level, text, more } = safety(status);
  return [
    element("div", { class: "verdict " + level }, element("span", { class: "mark", "aria-hidden": "true" }, marks[level]),
      element("div", null, element("p", { class: "large" }, text), element("p", null, more), repairing(status.value?.repair))),
    answered({ ...status, error: status.value ? undefined : status.error }, all),
  ];
}

function repairing(r) {
  const x = repair(r);
  return x && element("p", { class: "repair" }, element("strong", null, x.what), r.bytes > 0 && ` (${bytes(r.bytes)}, ${bytes(r.bytes_rate)}/s)`, ". ", x.until);
}

function all(s) {
  return [
    problems(advice(s)),
    element("div", { class: "tiles" }, known(s) ? tiles(s) : mastersTile(s)),
    s.mirrors && section("Mirrors", mirrorTable(s.mirrors)),
    moves(s).some((m) => m.reason !== "repair") && section("What is being copied", moveTable(s)),
    element("section", { "data-key": "charts" }, element("h2", null, "The last hour"), charts("", { span: "hour", chosen: main, marks: failovers(s) })),
    element("div", { class: "pair wide" },
      section("Busiest mounts", table({ name: "busy", label: "mounts", columns: columns.mounts.filter((c) => !c.minor), rows: first(s.mounts, moved), empty: "No mount is connected." })),
      section("Slowest disks of the last minute", table({ name: "slow", label: "disks", columns: slowColumns, rows: first(disks(s).filter((d) => d.of.state === "up" && latency(d)), latency), empty: disks(s).some((d) => d.load) ? "No disk did anything." : "No chunkserver tells what its disks do." }))),
  ];
}

const main = ["Data", "Calls of programs", "Space"];
const latency = (d) => mean(d.load?.minute, "read", "write", "sync");
const slowColumns = columns.disks("minute", true).filter((c) => ["disk", "server", "state", "latency", "longest"].includes(c.name));

// first gives the five with the most.
const first = (list, by) => most(list, by).slice(0, 5);

const tile = (title, view, value, ...more) => element("a", { class: "tile", href: link(view) },
  element("h2", null, title), element("p", { class: "value" }, value), more.map((m) => m && element("p", null, m)));

function tiles(s) {
  const up = s.servers.filter((x) => x.state === "up").length, all = disks(s), ok = all.filter((d) => d.state === "ok" && d.of.state === "up").length;
  const lost = s.mounts.filter((m) => m.state !== "connected").length, rest = s.servers.filter((x) => x.maintenance).length;
  return [
    tile("Space", "space", `${bytes(s.space.free_bytes)} free`, fill(share(s.space.used_bytes, s.space.total_bytes), `${bytes(s.space.used_bytes)} of ${bytes(s.space.total_bytes)} used`),
      s.trash && `${bytes(s.trash.real)} of it in the trash`, s.snapshots && `up to ${bytes(s.snapshots.frees.real)} in snapshots`),
    tile("Chunkservers", "servers", `${count(up)} of ${count(s.servers.length)} up`, rest > 0 && `${count(rest)} in maintenance`),
    tile("Disks", "disks", `${count(ok)} of ${count(all.length)} in order`),
    tile("Chunks", "chunks", count(s.chunks.total), `${count(s.chunks.under_goal)} with too few copies`, `${count(s.chunks.missing)} missing`),
    tile("Mounts", "mounts", `${count(s.mounts.length - lost)} connected`, lost > 0 && `${count(lost)} lost`, plural(s.inodes.files, "file")),
    mastersTile(s),
  ];
}

function mastersTile(s) {
  const leader = s.masters.find((m) => m.role === "leader" && !m.down), f = s.failover;
  return tile("Masters", "masters", leader ? [name(leader.name), " leads"] : state("no leader"),
    `${count(s.masters.filter((m) => !m.down).length)} of ${count(s.masters.length)} answer`,
    f && (f.from ? `last failover ${duration(Math.max(0, s.time - f.time) / 1e9)} ago, ${time(f.time)}` : `since ${time(f.time)}`));
}
