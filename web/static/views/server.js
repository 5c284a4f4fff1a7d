// One chunkserver: what it is, its disks, what it did, and which files wait for it.

import { isArgument } from "../address.js";
import { ask, askAll } from "../ask.js";
import { share, standing } from "../figures.js";
import { element } from "../parts/dom.js";
import { answered, facts, fill, section, state } from "../parts/panel.js";
import { table } from "../parts/table.js";
import { bytes, bytesRate, count, duration, name, time } from "../parts/text.js";
import { advice, problems } from "../safety.js";
import { missingColumns } from "./chunks.js";
import * as columns from "./columns.js";
import { eventsOf } from "./events.js";
import { drainTable } from "./moves.js";
import { charts, spanChoice } from "./history.js";

export const title = "Chunkserver";
export const within = "servers";

export const draw = ({ id }) => answered(ask("status"), (s) => {
  const server = s.servers.find((x) => isArgument(x.id, id));
  if (!server) return element("p", { class: "empty" }, "The masters know no chunkserver with this identity (any more): ", name(id));
  const drains = (s.drains ?? []).filter((d) => d.server === server.id);
  return [
    element("p", { class: "sentence" }, element("strong", null, name(server.addr)), " ", state(standing(server))),
    problems(advice(s).filter((p) => p.server === server.id), false),
    facts(about(server)),
    drains.length > 0 && section("Drains", drainTable(s, drains)),
    section("Disks", table({ name: "disks", label: "disks", columns: columns.disks("minute"), rows: (server.disks ?? []).map((d) => ({ ...d, of: server })), sort: "disk" })),
    server.state !== "up" && section("Files that wait for it", waiting(server.id)),
    section("Events", eventsOf(server.addr)),
    section("What it did", spanChoice(), charts(id)),
  ];
});

const sources = { command: ", set by command", setting: ", from its settings", map: ", from the map of racks" };
const source = (from) => Object.hasOwn(sources, from ?? "") && sources[from];

const readCache = (c) => {
  const reads = c.recent_hits + c.recent_misses;
  return `${bytes(c.bytes)} of ${bytes(c.limit_bytes)}${reads ? `, ${Math.round(100 * c.recent_hits / reads)}% hits` : ""}`;
};

const about = (x) => [
  ["host", x.host && name(x.name && x.name !== x.host ? `${x.name} (${x.host})` : x.host)],
  ["rack", x.rack && [name(x.rack), source(x.rack_from)]],
  ["maintenance", x.maintenance && (x.maintenance_until ? `until ${time(x.maintenance_until)}` : "until somebody ends it")],
  ["used", fill(share(x.used_bytes, x.total_bytes), `${bytes(x.used_bytes)} of ${bytes(x.total_bytes)}`)],
  ["chunks", count(x.chunks)],
  ["reads", `${bytesRate(x.read_bytes_rate)}, ${count(x.read_ops_rate)} a second`],
  ["read cache", x.read_cache?.bytes > 0 && readCache(x.read_cache)],
  ["SSD", x.ssd && [name(x.ssd.path), `, ${x.ssd.state ?? (x.ssd.failed ? "failed" : "ok")}, ${bytes(x.ssd.written_bytes)} written`]],
  ["read cache on the SSD", x.ssd?.read_cache.limit_bytes > 0 && readCache(x.ssd.read_cache)],
  ["log on the SSD", x.ssd?.log_limit_bytes > 0 && `backlog ${bytes(x.ssd.log_backlog_bytes)} of ${bytes(x.ssd.log_limit_bytes)}`],
  ["writes", `${bytesRate(x.write_bytes_rate)}, ${count(x.write_ops_rate)} a second`],
  ["requests that wait", count(x.queue)],
  ["errors", count(x.errors)],
  ["heard", `${duration(Math.round(x.seen_seconds_ago))} ago`],
  ["labels", x.labels && [name(x.labels), source(x.labels_from)]],
  ["metrics", x.http && name(x.http)],
  ["version", name(x.version)],
  ["process", x.pid],
  ["identity", name(x.id)],
];

const waiting = (id) => answered(askAll("missing", "chunks", {}, 10), ([chunks, more]) => table({
  name: "missing", label: "chunks", columns: missingColumns(new Map()), rows: chunks.filter((c) => c.server === id),
  empty: "None: what it has is elsewhere, too.", more: more && element("p", null, "There are more missing chunks than were looked at."),
}));
