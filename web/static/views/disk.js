// One disk.

import { isArgument } from "../address.js";
import { ask } from "../ask.js";
import { diskState, mean, share } from "../figures.js";
import { element } from "../parts/dom.js";
import { answered, facts, fill, section, state } from "../parts/panel.js";
import { table } from "../parts/table.js";
import { bytes, count, duration, name, percent, time, visible } from "../parts/text.js";
import { advice, problems } from "../safety.js";
import { serverLink } from "./columns.js";
import { eventsOf } from "./events.js";
import { drainTable } from "./moves.js";
import { charts, spanChoice } from "./history.js";

export const title = "Disk";
export const within = "disks";

export const draw = ({ server, path, id }) => answered(ask("status"), (s) => {
  const of = s.servers.find((x) => isArgument(x.id, server)), there = of?.disks?.filter((x) => isArgument(x.path, path)) ?? [];
  const d = there.find((x) => x.id === id) ?? there.at(-1); // one that is missing comes behind the new one in its place
  if (!d) return element("p", { class: "empty" }, "The masters know no such disk (any more): ", name(path));
  const drains = (s.drains ?? []).filter((x) => x.server === of.id && (!x.disk || x.disk === d.id));
  return [
    element("p", { class: "sentence" }, element("strong", null, name(d.path)), " of ", serverLink(of), " ", state(diskState({ ...d, of }))),
    problems(advice(s).filter((p) => p.server === of.id && p.disk === d.path), false),
    facts([
      ["error", d.error && visible(d.error)],
      ["last error", d.last_error && time(d.last_error)],
      ["used", fill(share(d.used_bytes, d.total_bytes), `${bytes(d.used_bytes)} of ${bytes(d.total_bytes)}`)],
      ["chunks", count(d.chunks)],
      ["labels", d.labels && name(d.labels)],
      ["write amplification", d.write_amplification && `${d.write_amplification.toFixed(2)}${d.held_by_cleaning ? "; writes wait for cleaning" : ""}`],
      ["damaged copies", count(d.damaged)],
      ["scrub", `${percent(d.scrub_progress)} of pass ${count(d.scrub_passes + 1)}`],
      ["last scrub ended", time(d.scrub_finished)],
      ["damages found by scrubs", count(d.scrub_found)],
      ["driven by", d.backend && name(d.backend)],
      ["identity", d.id && name(d.id)],
    ]),
    drains.length > 0 && section("Drain", drainTable(s, drains)),
    section("Its work", d.load ? work(d.load) : element("p", { class: "empty" }, d.total_bytes ? "Its chunkserver is of an older version, which does not tell this." : "It does none.")),
    section("Events", eventsOf(`${of.addr}:${d.path}`)),
    section("What it did", spanChoice(), charts(`${server}/${path}`)),
  ];
});

// work has a row for each time and kind of operation.
function work(load) {
  const rows = ["minute", "hour", "day"].flatMap((during) => ["read", "write", "sync"].map((kind) => ({ during, kind, work: load[during] })));
  const figure = (name, value, text) => ({ name, value, cell: (r) => text(value(r)), figure: true });
  return table({ short: true, name: "work", label: "times", rows, columns: [
    { name: "in the last", value: (r) => r.during },
    { name: "operation", value: (r) => r.kind },
    figure("number", (r) => r.work[r.kind + "s"], count),
    figure("bytes", (r) => r.work[r.kind + "_bytes"], bytes),
    figure("on average", (r) => mean(r.work, r.kind), duration),
    figure("longest", (r) => r.work[r.kind + "_longest_seconds"], duration),
  ] });
}
