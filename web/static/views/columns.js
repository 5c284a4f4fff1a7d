// Columns that tables of several views have in common.

import { link } from "../address.js";
import { diskState, hostName, longest, mean, mountName, perSecond, share, standing } from "../figures.js";
import { element } from "../parts/dom.js";
import { badness, fill, state } from "../parts/panel.js";
import { bytes, bytesRate, count, date, duration, name, rate, time } from "../parts/text.js";

export const figure = (name, value, text, more) => ({ name, value, cell: (r) => text(value(r)), figure: true, ...more });
const minor = { minor: true };

export const serverLink = (s) => element("a", { href: link("server", { id: s.id }) }, name(s.addr || s.id));
export const diskLink = (d) => element("a", { href: link("disk", { server: d.of.id, path: d.path, id: d.id }) }, name(d.path));
export const mountLink = (session, text) => element("a", { href: link("mount", { session }) }, name(text));

export const used = { name: "used", value: (x) => share(x.used_bytes, x.total_bytes), cell: (x) => fill(share(x.used_bytes, x.total_bytes)), figure: true };
export const free = figure("free", (x) => x.free_bytes, bytes, minor);

export const servers = [
  { name: "server", value: (s) => s.addr, cell: serverLink },
  { name: "host", value: hostName, minor: true },
  { name: "state", value: standing, order: (s) => badness(standing(s)), cell: (s) => state(standing(s)) },
  { name: "rack", value: (s) => s.rack ?? "", minor: true },
  { name: "labels", value: (s) => s.labels, cell: (s) => name(s.labels), minor: true },
  figure("disks", (s) => (s.disks ?? []).length, count, minor),
  { ...figure("bad disks", (s) => (s.disks ?? []).filter((d) => !["ok", "offline"].includes(d.state)).length, (n) => n ? element("span", { class: "state bad" }, count(n)) : "0"), about: "failed, missing, slow or full" },
  used, free,
  figure("chunks", (s) => s.chunks, count, minor),
  figure("read", (s) => s.read_bytes_rate, bytesRate),
  figure("written", (s) => s.write_bytes_rate, bytesRate),
  figure("queue", (s) => s.queue, count, { minor: true, about: "requests that wait" }),
  figure("errors", (s) => s.errors, count, minor),
  { name: "version", value: (s) => s.version, cell: (s) => name(s.version), minor: true },
];

// disks shows what disks did in the last "minute", "hour" or "day".
export function disks(during, withServer) {
  const work = (d) => d.load?.[during];
  const latency = (kind, more) => figure(kind, (d) => mean(work(d), kind), duration, { about: `how long one ${kind} took on average in the last ${during}`, ...more });
  return [
    { name: "disk", value: (d) => d.path, cell: diskLink },
    withServer && { name: "server", value: (d) => d.of.addr, cell: (d) => serverLink(d.of) },
    withServer && { name: "host", value: (d) => hostName(d.of), minor: true },
    { name: "state", value: diskState, order: (d) => badness(diskState(d)), cell: (d) => state(diskState(d), d.error) },
    used,
    { name: "labels", value: (d) => d.labels ?? "", minor: true, about: "its own; a copy on it has those of the chunkserver, too" },
    figure("latency", (d) => mean(work(d), "read", "write", "sync"), duration, { about: `how long one operation took on average in the last ${during}` }),
    figure("longest", (d) => longest(work(d)), duration, { about: `the longest operation of the last ${during}` }),
    latency("read", minor), latency("write", minor), latency("sync", minor),
    figure("moved", (d) => perSecond(work(d), "read_bytes", "write_bytes"), bytesRate, { about: "read and written" }),
    figure("operations", (d) => perSecond(work(d), "reads", "writes", "syncs"), rate, minor),
    { name: "last error", value: (d) => d.last_error || undefined, cell: (d) => time(d.last_error), minor: true, figure: true },
    figure("damaged", (d) => d.damaged, count, { minor: true, about: "copies that are damaged now" }),
    free,
    { name: "scrub", value: (d) => d.scrub_finished, cell: (d) => date(d.scrub_finished), minor: true, figure: true, about: "when all of it was last read and checked" },
  ].filter(Boolean);
}

export const mounts = [
  { name: "mount", value: mountName, cell: (m) => mountLink(m.session, mountName(m)) },
  { name: "state", value: (m) => m.state, order: (m) => badness(m.state), cell: (m) => state(m.state) },
  { name: "path", value: (m) => m.path, cell: (m) => name(m.path), minor: true },
  figure("written", (m) => m.write_bytes_rate, bytesRate),
  figure("read", (m) => m.read_bytes_rate, bytesRate),
  figure("operations", (m) => m.ops_rate, rate, { about: "calls of programs in a second" }),
  figure("open files", (m) => m.open_files, count, minor),
  figure("heard", (m) => m.seen_seconds_ago, (s) => duration(Math.round(s)) + " ago", minor),
  { name: "version", value: (m) => m.version, cell: (m) => name(m.version), minor: true },
];
