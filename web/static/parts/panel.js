// The parts of which views are made, other than tables and charts.

import { element } from "./dom.js";
import { percent, visible } from "./text.js";

// section has a heading, with its contents below.
export const section = (title, ...contents) => element("section", { "data-key": title }, element("h2", null, title), contents);

// answered draws what was answered, or says why there is nothing to draw.
export function answered(answer, draw) {
  if (answer.value !== undefined) {
    return [answer.error && element("p", { class: "stale" }, `No new answer: ${visible(answer.error)}`), draw(answer.value)];
  }
  if (answer.absent) return element("p", { class: "empty" }, "The master does not tell this. It is probably of an older version.");
  return element("p", { class: "empty" }, answer.error ? `No answer: ${visible(answer.error)}` : "Asking the master …");
}

// facts is a list of names and values; those without a value are left out.
export const facts = (list) => element("dl", { class: "facts" }, list.filter(([, v]) => v !== undefined && v !== null && v !== "" && v !== false)
  .map(([k, v]) => element("div", null, element("dt", null, k), element("dd", null, v))));

const colours = {
  good: ["up", "ok", "leader", "connected", "standby", "metalogger", "yes", "can be removed"],
  warning: ["full", "slow", "opening", "maintenance", "away for maintenance", "unknown", "nearly full", "waits", "draining", "held up", "overdue", "near the limit"],
  bad: ["down", "failed", "missing", "lost", "no leader", "no", "exceeded", "blocked", "differs", "lacks files"],
};

const colour = (word) => Object.keys(colours).find((c) => colours[c].includes(word)) ?? "";

// state is a word in the colour of how bad it is.
export const state = (word, about) => element("span", { class: "state " + colour(word), title: about }, word);

// badness puts the worst states first.
export const badness = (word) => ["bad", "warning", "", "good"].indexOf(colour(word));

// fill shows a share of something that can become full.
export const fill = (share, text = percent(share)) => element("span", { class: "fill" },
  Number.isFinite(share) && element("meter", { min: 0, max: 1, low: 0.85, high: 0.95, optimum: 0, value: share, "aria-hidden": "true" }), text);

// choice is a row of links, of which one is where the page is.
export const choice = (label, list) => element("nav", { class: "choice", "aria-label": label },
  list.map(([text, href, chosen]) => element("a", { href, "aria-current": chosen ? "true" : undefined }, text)));
