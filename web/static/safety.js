// Whether all data is safe, and what is wrong, in words. Leaders of older versions do not say so in Status.safe and
// Status.advice: for them it is told from what they count.

import { element } from "./parts/dom.js";
import { command } from "./parts/command.js";
import { duration, plural, time, visible } from "./parts/text.js";
import { link } from "./address.js";

const sentences = {
  good: ["All data is safe", "Every chunk has all its copies."],
  note: ["All data is safe", "Nothing that is noted below is urgent."],
  warning: ["All data is safe", "Something wants attention."],
  risk: ["Data is at risk", "One more loss of a disk, server or host may lose data, or data cannot be written."],
  lost: ["Some data cannot be read", "There are chunks without a complete copy."],
  down: ["No master leads", "Programs wait until one does. Nobody can tell whether data is safe."],
  unknown: ["Nobody can tell whether data is safe", "The master still counts the chunks, or waits for chunkservers."],
};

export const marks = { good: "✓", note: "i", warning: "!", risk: "!", lost: "✕", down: "✕", unknown: "?" };

// known says whether any leader has told about chunkservers, chunks and mounts.
export const known = (s) => !s.source || s.source.time > 0;

// safety gives the level, a sentence to be read from afar, and one more.
export function safety(answer) {
  const s = answer.value;
  if (!s) return { level: "unknown", text: answer.error ? "No answer from the master" : "Asking the master …", more: visible(answer.error) };
  if (answer.error) {
    return { level: "unknown", text: "No answer from this master", more: `${visible(answer.error)}. What stands below is from ${time(answer.at * 1e6)}. Other masters serve this page, too.` };
  }
  const led = s.masters.some((m) => m.role === "leader" && !m.down);
  const level = !led ? "down" : Object.hasOwn(sentences, s.safe) ? s.safe : guess(s), [text, more] = sentences[level];
  return { level: level === "note" ? "good" : level, text, more };
}

function guess(s) {
  if (!known(s)) return "unknown";
  if (s.chunks.missing > 0) return "lost";
  if (s.chunks.under_goal > 0) return "risk";
  return s.problems?.length ? "warning" : "good";
}

// What is down comes before the risks that follow from it, but after a loss.
const causes = ["voter-down", "server-down", "disk-failed", "disk-missing"];
const rank = (p) => p.level === "lost" || p.kind === "no-leader" ? 0 : causes.includes(p.kind) ? 1 : 2;

// advice is the list of problems: losses, causes, and then the worst first.
export const advice = (s) => s.advice?.slice().sort((a, b) => rank(a) - rank(b)) ?? (s.problems ?? []).map((text) => ({ text, level: "warning" }));

const fewProblems = 8;

// problems shows some of them with what mends each; many are folded up behind the worst. On the page of what they are
// about there are no links to it.
export const problems = (list, links = true) => list.length > 0 && [
  listed(list.slice(0, fewProblems), links),
  list.length > fewProblems && element("details", null, element("summary", null, `${plural(list.length - fewProblems, "more problem")}`), listed(list.slice(fewProblems), links)),
];

const listed = (list, links) => element("ul", { class: "problems", "aria-label": "Problems" }, list.map((p) =>
  element("li", { class: p.kind === "no-leader" ? "down" : p.level, "data-key": [p.kind, p.server, p.disk].join(" ") },
    element("p", { class: "what" }, element("span", { class: "mark", "aria-hidden": "true" }, marks[p.level] ?? "!"),
      element("span", { class: "unseen" }, p.level + ": "), visible(p.text)),
    p.remedy && element("p", null, visible(p.remedy)),
    element("div", { class: "mend" }, p.command && command(p.command), links && more(p)))));

// Views that say more about a kind of problem.
const views = {
  missing: ["chunks", "See the files"], "under-goal": ["chunks", "See the chunks"], quota: ["space", "See the quotas"], "mounts-away": ["mounts", "See the mounts"],
  "one-host": ["chunks", "See the chunks"], "class-unmet": ["chunks", "See the classes"], "class-full": ["chunks", "See the classes"],
  "stripes-degraded": ["chunks", "See the stripes"], "stripes-weak": ["chunks", "See the stripes"], "stripes-uneven": ["chunks", "See the stripes"],
  "misplaced-parts": ["chunks", "See the stripes"], "coding-blocked": ["chunks", "See the stripes"],
  "no-leader": ["masters", "See the masters"], "few-voters": ["masters", "See the masters"], "voter-trouble": ["masters", "See the masters"], "voter-down": ["masters", "See the masters"],
  "voter-disagrees": ["masters", "See the masters"], "voter-diverged": ["masters", "See the masters"], "voter-foreign": ["masters", "See the masters"],
  "voter-outdated": ["masters", "See the masters"],
};

// more is the link to what a problem is about; null: there is none.
function more(p) {
  if (p.server && p.disk) return element("a", { href: link("disk", { server: p.server, path: p.disk }) }, "See this disk");
  if (p.server) return element("a", { href: link("server", { id: p.server }) }, "See this chunkserver");
  if (!Object.hasOwn(views, p.kind ?? "")) return null;
  const [view, text] = views[p.kind];
  return element("a", { href: link(view) }, text);
}

// repair says what is being copied and until when.
export function repair(r) {
  if (!r) return null;
  const until = r.waits ? `Nothing is copied now: ${visible(r.waits)}.`
    : r.seconds_left < 0 ? "Nobody can tell yet how long it will take."
      : `Done in about ${duration(r.seconds_left)}, at ${time((Date.now() + r.seconds_left * 1000) * 1e6)}.`;
  return { what: `${plural(r.chunks, "chunk")} ${r.chunks === 1 ? "has" : "have"} to be copied`, until };
}
