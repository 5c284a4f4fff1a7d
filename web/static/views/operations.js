// How often programs called what, by mount.

import { here, place } from "../address.js";
import { ask } from "../ask.js";
import { mountNames } from "../figures.js";
import { answered, choice } from "../parts/panel.js";
import { table } from "../parts/table.js";
import { count } from "../parts/text.js";
import { mountLink } from "./columns.js";

export const title = "Operations";

export function draw() {
  const last = place().args.during === "last", names = mountNames(ask("status").value);
  return [
    choice("Hour", [["This hour", here({ during: "" }), !last], ["Last hour", here({ during: "last" }), last]]),
    answered(ask("operations"), (o) => {
      const of = (m) => (last ? m.last_hour : m.this_hour) ?? [], all = o.mounts, sum = (m) => of(m).reduce((a, b) => a + b, 0);
      const used = o.names.map((name, i) => ({ name, i })).filter(({ i }) => all.some((m) => of(m)[i] > 0));
      const figure = (name, value) => ({ name, value, cell: (m) => value(m) ? count(value(m)) : "", figure: true });
      return table({ label: "mounts", rows: all, sort: "-all", columns: [
        { name: "mount", value: (m) => names.get(m.session) ?? m.session, cell: (m) => mountLink(m.session, names.get(m.session) ?? m.session) },
        figure("all", sum), ...used.map(({ name, i }, k) => ({ ...figure(name, (m) => of(m)[i] ?? 0), minor: k >= 4 })),
      ] });
    }),
  ];
}
