// The log of events: all of it, or what is about one chunkserver or disk.

import { here, link } from "../address.js";
import { ask } from "../ask.js";
import { element } from "../parts/dom.js";
import { answered, choice } from "../parts/panel.js";
import { table } from "../parts/table.js";
import { count, name, plural, time } from "../parts/text.js";

export const title = "Events";

const topics = [["All", undefined], ["Chunkservers", "server,maintenance"], ["Disks", "disk"], ["Masters", "master"], ["Checks", "check"], ["Drains", "drain"], ["Clients", "client"], ["Settings", "class,limits,labels,quota"]];
const newest = 100; // that are shown at first

export const draw = ({ kind, all }) => [
  choice("Topic", topics.map(([text, of]) => [text, here({ kind: of }), of === kind])),
  events({ kind, count: all ? 0 : newest }, here({ all: 1 })),
];

// eventsOf lists the latest events of a chunkserver with its disks, or of a disk.
export const eventsOf = (subject) => events({ subject, count: 10 }, link("events", { filter: subject, all: 1 }), "events");

// events draws what the master selects by args, the newest first. rest is the address of those that are left out.
const events = (args, rest, within) => answered(ask("events", args), (list) => [
  list.waiting > 0 && element("p", { class: "stale" }, `Not logged until all masters are of this version: ${plural(list.waiting, "event")}.`),
  table({
    name: within, label: "events", short: Boolean(within), columns: columns(), rows: list.events.toReversed(), sort: "-time",
    more: list.earlier > 0 && element("a", { href: rest }, `Show ${plural(list.earlier, "earlier event")}`),
  }),
]);

const colours = {
  "server-lost": "bad", "disk-failed": "bad", "disk-missing": "bad", "disk-set-back": "bad", "server-ssd-lost": "bad", "files-lost-writes": "bad", "files-unsynced": "warning", "master-failover": "warning", "server-back": "good", "disk-back": "good", "drain-ended": "good",
};

const details = (e) => [e.text, e.omitted > 0 && `flapping, events left out: ${count(e.omitted)}`].filter(Boolean).join("; ");

function columns() {
  const servers = new Map((ask("status").value?.servers ?? []).map((s) => [s.addr, s]));
  return [
    { name: "time", value: (e) => time(e.time), order: (e) => e.time },
    { name: "event", value: (e) => e.kind, cell: (e) => element("span", { class: "state " + (Object.hasOwn(colours, e.kind) ? colours[e.kind] : "") }, name(e.kind)) },
    { name: "host", value: (e) => e.host ?? "", cell: (e) => name(e.host ?? ""), minor: true },
    { name: "subject", value: (e) => e.subject, cell: (e) => subject(e, servers) },
    { name: "details", value: details },
    { name: "by", value: (e) => e.by ?? "", about: "who has ordered it: user and host as the tool names them, and the address from which it has asked" },
  ];
}

// subject links to a chunkserver or a disk that the masters still know.
function subject(e, servers) {
  const i = e.subject.indexOf(":/"), server = servers.get(i < 0 ? e.subject : e.subject.slice(0, i));
  if (!server) return name(e.subject);
  return element("a", { href: i < 0 ? link("server", { id: server.id }) : link("disk", { server: server.id, path: e.subject.slice(i + 1), id: e.id }) }, name(e.subject));
}
