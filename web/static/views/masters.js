// Masters and metaloggers, who leads, and how that came.

import { ask } from "../ask.js";
import { element } from "../parts/dom.js";
import { answered, facts, section, state } from "../parts/panel.js";
import { table } from "../parts/table.js";
import { bytes, count, duration, name, percent, time, visible } from "../parts/text.js";

export const title = "Masters";

const figure = (name, value, text, more) => ({ name, value, cell: (m) => text(value(m)), figure: true, ...more });

const columns = [
  { name: "master", value: (m) => m.name, cell: (m) => name(m.name || m.id) },
  figure("number", (m) => m.id, String, { about: "for varve master remove and handover" }),
  { name: "role", value: (m) => m.role, cell: (m) => [state(m.down ? "down" : m.role), m.down && ` (${m.role})`] },
  { name: "address", value: (m) => m.addr || m.raft, cell: (m) => name(m.addr || m.raft) },
  figure("behind", (m) => m.lag ?? undefined, count, { about: "changes that it should have applied and has not" }),
  figure("lease", (m) => m.lease === "held" ? m.lease_seconds : undefined, duration, { minor: true, about: "how long the leader may go on without an answer from the others" }),
  { name: "virtual address", value: (m) => m.holds_vip ? "here" : "" },
  figure("busy", (m) => m.down ? undefined : m.loop_busy, percent),
  figure("memory", (m) => m.memory_bytes || undefined, bytes),
  { name: "version", value: (m) => m.version, cell: (m) => name(m.version), minor: true },
  figure("up", (m) => m.uptime_seconds || undefined, duration, { minor: true, about: "since when it runs" }),
  figure("epoch", (m) => m.epoch, count, { minor: true }),
  figure("image", (m) => m.image_index, count, { minor: true, about: "the last change in its newest image" }),
  figure("changes", (m) => m.applied, count, { minor: true, about: "the last change that it has applied" }),
  { name: "trouble", value: (m) => m.trouble ?? "", cell: (m) => name(m.trouble) },
];

export const draw = () => answered(ask("status"), (s) => {
  const leader = s.masters.find((m) => m.role === "leader" && !m.down);
  return [
    element("p", { class: "sentence" }, leader ? [element("strong", null, name(leader.name)), ` leads, in epoch ${count(leader.epoch)}.`] : element("strong", null, "No master leads.")),
    table({ label: "masters", columns: columns.filter((c) => c.name !== "trouble" || s.masters.some((m) => m.trouble)), rows: s.masters }),
    section(s.failover?.from === 0 ? "How it came to lead" : "The last failover", s.failover ? failover(s.failover) : element("p", { class: "empty" }, "None is known.")),
  ];
});

const failover = (f) => facts([
  ["when", time(f.time)],
  ["from", f.from_name && name(f.from_name)],
  ["to", name(f.to_name)],
  ["cause", visible(f.cause)],
  ["the old leader was silent for", f.from !== 0 && duration(f.silent_seconds)],
  ["votes took", duration(f.election_seconds)],
  ["then, until it served", duration(f.ready_seconds)],
  ["epoch", count(f.epoch)],
]);
