// All mounts: those that are lost first, then those that write most. Where credentials are used, also those, and who
// was locked out.

import { ask } from "../ask.js";
import { most } from "../figures.js";
import { answered, section } from "../parts/panel.js";
import { table } from "../parts/table.js";
import { bytesRate, count, name, rate, time } from "../parts/text.js";
import { figure, mounts } from "./columns.js";

export const title = "Mounts";

export const draw = () => answered(ask("status"), (s) => [
  table({
    label: "mounts", columns: s.access ? [...mounts, ...proven] : mounts, sort: "state",
    rows: most(s.mounts, (m) => m.write_bytes_rate),
  }),
  s.access && [
    part("Credentials in use", "credentials", s.access.credentials, credentials),
    part("Refused", "refusals", s.access.refusals, refusals),
    part("Revoked", "revocations", s.access.revoked, revocations),
  ],
].flat());

const part = (heading, label, rows, columns) => rows?.length > 0 && section(heading, table({ name: label, label, rows, columns }));

const text = (heading, value, more) => ({ name: heading, value, cell: (r) => name(value(r)), ...more });

// proven is what the master knows of a mount by itself.
const proven = [
  text("credential", (m) => m.export ? `(exports, line ${m.export})` : m.credential ?? "(cluster key)"),
  text("address", (m) => m.addr.replace(/:\d+$/, ""), { minor: true }),
];

const limit = (of, l) => `${of}-limit ${(of === "ops" ? rate : bytesRate)(l.limit)}${l.throttled ? " (throttled)" : ""}`;

const rights = (k) => [
  k.read_only ? "ro" : "rw", k.mapping && `map-${k.mapping.who} ${k.mapping.uid}:${k.mapping.gid}`,
  k.admin && "admin", k.encrypt_data && "encrypt-data",
  ...["read", "write", "ops"].map((of) => k.limits?.[of] && limit(of, k.limits[of])),
].filter(Boolean).join(", ");

const credentials = [
  text("credential", (k) => k.name),
  text("directory", (k) => k.path || "(removed)"),
  text("rights", rights),
  text("from", (k) => k.from?.join(" ") ?? "anywhere", { minor: true }),
  figure("expires", (k) => k.expires ?? Infinity, (t) => Number.isFinite(t) ? time(t) : "never", { minor: true }),
  figure("mounts", (k) => k.mounts, count),
];

const refusals = [
  text("address", (r) => r.ip),
  text("because", (r) => r.name === "(exports)" ? r.reason : `the credential ${r.name ? r.name + " " : ""}${r.reason}`),
  figure("times", (r) => r.count, count),
  figure("last", (r) => r.time, time),
];

const revocations = [
  text("credential", (r) => r.name),
  text("what", (r) => r.rotated ? "a key that was replaced" : "the credential"),
  figure("when", (r) => r.time, time),
];
