// The page's frame: which view is shown, and what stands above all of them.

import { link, place } from "./address.js";
import { ask, askAgain, drawing } from "./ask.js";
import { disks } from "./figures.js";
import { element, show } from "./parts/dom.js";
import { count, name, plural, time, visible } from "./parts/text.js";
import { advice, known, marks, safety } from "./safety.js";
import { signIn } from "./signin.js";
import * as charts from "./views/charts.js";
import * as chunks from "./views/chunks.js";
import * as disk from "./views/disk.js";
import * as disksView from "./views/disks.js";
import * as events from "./views/events.js";
import * as files from "./views/files.js";
import * as masters from "./views/masters.js";
import * as mount from "./views/mount.js";
import * as mounts from "./views/mounts.js";
import * as moves from "./views/moves.js";
import * as now from "./views/now.js";
import * as operations from "./views/operations.js";
import * as overview from "./views/overview.js";
import * as server from "./views/server.js";
import * as servers from "./views/servers.js";
import * as space from "./views/space.js";

// Each view has a title and draw(args), which gives its contents. One that is about a single thing belongs to a list.
const views = { overview, now, charts, servers, disks: disksView, chunks, moves, space, mounts, operations, files, masters, events, server, disk, mount };

// troubles counts what wants attention in a view, for its place in the navigation.
const troubles = {
  servers: (s) => s.servers.filter((x) => x.state !== "up" && !x.maintenance && x.drain !== "removed").length,
  disks: (s) => disks(s).filter((d) => d.state !== "ok" && d.of.state === "up" && d.drain !== "removed").length,
  chunks: (s) => s.chunks.missing,
  moves: (s) => (s.drains ?? []).filter((d) => d.blocked).length,
  mounts: (s) => s.mounts.filter((m) => m.state !== "connected").length,
  masters: (s) => s.masters.filter((m) => m.down || m.trouble).length,
};

function navigation(shown, s) {
  const inList = views[shown].within ?? shown;
  show(document.getElementById("views"), Object.entries(views).filter(([, v]) => !v.within).map(([id, v]) => {
    const n = s ? troubles[id]?.(s) ?? 0 : 0;
    return element("a", { href: link(id), "aria-current": id === inList ? "page" : undefined }, v.title,
      n > 0 && [" ", element("span", { class: "troubles", title: `${count(n)} in trouble` }, count(n))]);
  }));
}

// told says whose word this master passes on, if it does not lead itself.
function told(s) {
  const from = s.source;
  if (!from) return "";
  if (!known(s)) return "no leader has been heard";
  return `as ${visible(from.master)} said` + (from.age_seconds >= 5 ? ` at ${time(from.time)}` : "");
}

function header(status) {
  const { level, text } = safety(status), s = status.value, wrong = s ? advice(s).filter((p) => p.level !== "note").length : 0;
  document.body.className = level;
  document.title = `${marks[level]} ${text} – Varve`;
  show(document.getElementById("cluster"), s && [name(s.cluster), " ", element("span", { class: "told" }, told(s))]);
  show(document.getElementById("safety"), element("span", { "aria-hidden": "true" }, marks[level] + " "), text, wrong > 0 && element("span", { class: "more" }, ` · ${plural(wrong, "problem")}`));
}

// lock shows the form for the token in place of everything else. It stays as it is while somebody types.
function lock() {
  if (document.getElementById("token")) return;
  document.body.className = "";
  document.title = "Sign in – Varve";
  for (const id of ["cluster", "safety", "views"]) show(document.getElementById(id));
  show(document.getElementById("main"), signIn(askAgain));
  document.getElementById("token").focus();
}

function draw() {
  const { view, args } = place(), id = Object.hasOwn(views, view) ? view : "overview", status = ask("status");
  if (status.locked) return lock();
  header(status);
  navigation(id, status.value);
  show(document.getElementById("main"), element("div", { "data-key": [id, args.id, args.server, args.path, args.session].join(" ") },
    element("h1", { class: id === "overview" ? "unseen" : undefined }, views[id].title), views[id].draw(args)));
}

const redraw = () => drawing(draw, redraw);

// Whoever goes back finds a view where it was left. Entries of the browser's history that were shown have a state.
const heights = new Map(); // how far addresses were scrolled when they were left
let shown;

function arrive(event) {
  const { view } = place(), back = history.state !== null;
  if (event) heights.set(event.oldURL, scrollY);
  history.replaceState("shown", "");
  redraw();
  if (view === shown) return;
  shown = view;
  document.querySelector("#views [aria-current]")?.scrollIntoView({ block: "nearest", inline: "center" });
  if (event) document.getElementById("main").focus({ preventScroll: true });
  scrollTo(0, back ? heights.get(location.href) ?? 0 : 0);
}

history.scrollRestoration = "manual";
addEventListener("hashchange", arrive);
document.querySelector(".skip").onclick = () => document.getElementById("main").focus();
arrive();
