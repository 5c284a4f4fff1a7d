// One mount: what its programs do, and which files and locks they have.

import { isArgument } from "../address.js";
import { ask } from "../ask.js";
import { mountName } from "../figures.js";
import { element } from "../parts/dom.js";
import { answered, facts, section, state } from "../parts/panel.js";
import { table } from "../parts/table.js";
import { bytesRate, count, duration, name, rate } from "../parts/text.js";
import { locks, openFiles } from "./files.js";

export const title = "Mount";
export const within = "mounts";

export const draw = ({ session }) => answered(ask("status"), (s) => {
  const m = s.mounts.find((x) => isArgument(x.session, session));
  if (!m) return element("p", { class: "empty" }, "This mount has ended: the masters know no session ", name(session), " any more.");
  return [
    element("p", { class: "sentence" }, element("strong", null, name(mountName(m))), " ", state(m.state)),
    facts([
      ["shows", [name(m.path), m.read_only && ", read-only"]],
      ["reads", bytesRate(m.read_bytes_rate)], ["writes", bytesRate(m.write_bytes_rate)], ["operations", rate(m.ops_rate)],
      ["requests to the master", count(m.ops)], ["open files", count(m.open_files)],
      ["heard", `${duration(Math.round(m.seen_seconds_ago))} ago`], ["address", name(m.addr)],
      ["comes with", m.export ? `line ${m.export} of the exports` : m.credential ? ["the credential ", name(m.credential)] : "the cluster key"],
      ["version", name(m.version)], ["session", name(m.session)],
    ]),
    section("Operations", answered(ask("operations"), (o) => operations(o, session))),
    section("Open files", openFiles(session)),
    section("Locks", locks(session)),
  ];
});

function operations(o, session) {
  const m = o.mounts.find((x) => x.session === session);
  const rows = o.names.map((name, i) => ({ name, now: m?.this_hour?.[i] ?? 0, last: m?.last_hour?.[i] ?? 0 })).filter((r) => r.now || r.last);
  const figure = (name, key) => ({ name, value: (r) => r[key], cell: (r) => count(r[key]), figure: true });
  return table({ name: "operations", label: "operations", rows, sort: "-this hour", empty: "It has not told of any.",
    columns: [{ name: "operation", value: (r) => r.name }, figure("this hour", "now"), figure("last hour", "last")] });
}
