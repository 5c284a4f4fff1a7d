// All chunkservers, and the failure domains that they form.

import { link } from "../address.js";
import { ask } from "../ask.js";
import { domains, hostName } from "../figures.js";
import { element } from "../parts/dom.js";
import { answered, section } from "../parts/panel.js";
import { table } from "../parts/table.js";
import { count, name } from "../parts/text.js";
import { figure, free, servers, used } from "./columns.js";

export const title = "Chunkservers";

export const draw = () => answered(ask("status"), (s) => {
  const racks = domains(s.servers, "rack"), hosts = domains(s.servers, "host");
  return [
    table({ label: "chunkservers", columns: servers, rows: s.servers, sort: "state", empty: "No chunkserver has ever connected." }),
    racks.some((r) => r.value) && section("Racks", table({ name: "racks", label: "racks", columns: rackColumns, rows: racks, sort: "rack" })),
    hosts.some((h) => h.value && h.servers.length > 1) && section("Hosts", table({ name: "hosts", label: "hosts", columns: hostColumns, rows: hosts, sort: "host" })),
  ];
});

// domain is the column that names one, with a link to its chunkservers.
const domain = (title, value) => ({ name: title, value, cell: (d) => value(d) ? element("a", { href: link("servers", { filter: value(d) }) }, name(value(d))) : "not known" });

const sums = [
  { name: "chunkservers up", value: (d) => d.up, figure: true, cell: (d) => element("span", { class: d.up < d.servers.length && "state bad" }, `${count(d.up)} of ${count(d.servers.length)}`) },
  used, free, figure("copies", (d) => d.chunks, count),
];

const rackColumns = [domain("rack", (d) => d.value), figure("hosts", (d) => d.hosts, count), ...sums];
const hostColumns = [domain("host", (d) => hostName(d.servers[0])), { name: "rack", value: (d) => d.servers[0].rack ?? "" }, ...sums];
