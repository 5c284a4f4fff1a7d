// Who uses the cluster right now.

import { link } from "../address.js";
import { ask } from "../ask.js";
import { element } from "../parts/dom.js";
import { answered, section } from "../parts/panel.js";
import { table } from "../parts/table.js";
import { bytesRate, duration, name, rate } from "../parts/text.js";
import { mountLink } from "./columns.js";

export const title = "Who uses it now";

export const draw = () => answered(ask("top"), (t) => [
  element("p", { class: "sentence" }, t.seconds === 0 ? "The mounts are being asked for users and files …" : `Rates of the last ${duration(t.seconds)}.`),
  ...t.limited ? [section("Limits", limitTable(t.limited))] : [],
  element("div", { class: "pair" },
    section("Mounts", list("mounts", t.mounts, (x) => x.session ? mountLink(x.session, x.name) : name(x.name))),
    section("Users", list("users", t.users, (x) => name(x.user || x.name), t.seconds === 0)),
    section("Files", list("files", t.files, (x) => name(x.name), t.seconds === 0)),
    section("Chunkservers", list("chunkservers", t.servers, server))),
]);

function server(x) {
  const s = ask("status").value?.servers.find((y) => y.addr === x.name);
  return s ? element("a", { href: link("server", { id: s.id }) }, name(x.name)) : name(x.name);
}

const list = (label, rows, cell, early) => table({ name: label, label, rows, sort: "-written", empty: early ? "Not told yet." : "Nobody uses any.", columns: [
  { name: "name", value: (x) => x.user || x.name, cell },
  { name: "read", value: (x) => x.read_bytes_rate, cell: (x) => bytesRate(x.read_bytes_rate), figure: true },
  { name: "written", value: (x) => x.write_bytes_rate, cell: (x) => bytesRate(x.write_bytes_rate), figure: true },
  { name: "operations", value: (x) => x.ops_rate, cell: (x) => rate(x.ops_rate), figure: true },
] });

// limitTable has a row for each limit of each credential, those first for which requests wait.
function limitTable(credentials) {
  const rows = credentials.flatMap((k) => ["read", "write", "ops"].filter((of) => k[of]).map((of) => ({ credential: k.credential, of, ...k[of] })));
  const figure = (key) => ({ name: key, value: (x) => x[key], cell: (x) => (x.of === "ops" ? rate : bytesRate)(x[key]), figure: true });
  return table({ name: "limits", label: "limits", rows, sort: "-state", columns: [
    { name: "credential", value: (x) => x.credential, cell: (x) => name(x.credential) },
    { name: "of", value: (x) => ({ read: "reads", write: "writes", ops: "operations" })[x.of] },
    figure("limit"), figure("rate"),
    { name: "state", value: (x) => x.throttled ? "throttled" : "below" },
  ] });
}
