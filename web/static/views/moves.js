// What is being copied and why, how far drains are, and the limits of all that.

import { ask } from "../ask.js";
import { drainState, hostName, share } from "../figures.js";
import { element } from "../parts/dom.js";
import { answered, facts, section, state } from "../parts/panel.js";
import { table } from "../parts/table.js";
import { bytes, bytesRate, count, duration, percent, rate, time } from "../parts/text.js";
import { known } from "../safety.js";
import { diskLink, figure, serverLink } from "./columns.js";

export const title = "Moves";

export const draw = () => answered(ask("status"), (s) => {
  if (!known(s)) return element("p", { class: "empty" }, "No leader has told of chunks since this master runs.");
  return [
    section("What is being copied", moveTable(s)),
    section("Drains", drainTable(s, s.drains ?? [])),
    s.limits && section("Limits", limits(s.limits)),
  ];
});

const reasons = {
  repair: ["repair", "chunks have too few copies"],
  drain: ["drain", "copies lie on what is being drained"],
  misplaced: ["misplaced", "copies share a host or a rack, or are not where their class wants them"],
  balance: ["rebalancing", "a chunkserver is fuller than others"],
};

const reason = (m) => Object.hasOwn(reasons, m.reason) ? reasons[m.reason] : [m.reason, ""];

// moves lists the work that is left, the most urgent first. Older leaders tell only of repair.
export const moves = (s) => s.moves ?? (s.repair ? [{ reason: "repair", ...s.repair }] : []);

const left = figure("time left", (x) => x.seconds_left < 0 || x.waits || x.ended ? undefined : x.seconds_left, duration);
const waits = { name: "waits", value: (x) => x.waits ?? "" };

export const moveTable = (s) => table({ name: "moves", label: "reasons", short: true, rows: moves(s), empty: "There is nothing to copy.", columns: [
  { name: "for", value: (m) => reason(m)[0] },
  { name: "because", value: (m) => reason(m)[1], minor: true },
  figure("chunks left", (m) => m.chunks, count), figure("bytes left", (m) => m.bytes, bytes),
  figure("speed", (m) => m.bytes_rate, bytesRate), left, waits,
  figure("chunks", (m) => m.chunks_rate, rate, { minor: true }), figure("in flight", (m) => m.copying, count, { minor: true }),
] });

const done = (d) => d.state === "draining" ? share(d.total_bytes - d.bytes, d.total_bytes) ?? 0 : 1;

// drainTable shows some of the drains of a status.
export function drainTable(s, rows) {
  const servers = new Map(s.servers.map((x) => [x.id, x])), of = (d) => servers.get(d.server) ?? { id: d.server, addr: d.addr };
  return table({ name: "drains", label: "drains", rows, empty: "Nothing is being drained.", columns: [
    { name: "server", value: (d) => d.addr, cell: (d) => serverLink(of(d)) },
    { name: "disk", value: (d) => d.path ?? "", cell: (d) => d.disk ? diskLink({ id: d.disk, path: d.path, of: of(d) }) : "all" },
    { name: "state", value: (d) => drainState(d.state), cell: (d) => state(d.blocked ? "blocked" : drainState(d.state)) },
    { name: "done", value: done, figure: true, cell: (d) => element("span", { class: "fill" }, element("meter", { value: done(d), "aria-hidden": "true" }), percent(done(d))) },
    figure("bytes left", (d) => d.bytes, bytes), left, waits,
    { name: "host", value: (d) => hostName(of(d)), minor: true },
    figure("since", (d) => d.since, time, { minor: true }),
    { name: "by", value: (d) => d.by ?? "", minor: true },
  ] });
}

const limit = (l) => `${l.bytes_rate ? bytesRate(l.bytes_rate) : "any speed"}, ${percent(l.disk_time_percent / 100)} of disk time`;

const limits = (l) => [
  facts([["repair", limit(l.repair)], ["other moves", limit(l.move)], ["rebalancing", l.balance ? "on" : "off"]]),
  element("p", { class: "empty" }, "They hold for each chunkserver. ", element("code", null, "varve limits"), " changes them."),
];
