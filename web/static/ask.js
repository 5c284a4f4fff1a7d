// Asks the master what the shown view needs, again and again, and no more. Large answers are asked for less often.

import { queryOf } from "./address.js";

const answers = new Map(); // by address
let wanted = new Set(); // addresses that the last drawing looked at
let redraw, timer;

const seconds = { status: 1, top: 2, operations: 10, openfiles: 5, locks: 5, missing: 10, quotas: 10, events: 2, classes: 10 };
const historySeconds = { hour: 5, day: 60, month: 600, years: 3600 };

// The lists in each answer. An empty one may come as null.
const lists = {
  status: ["masters", "servers", "mounts"], missing: ["chunks"], openfiles: ["files"], locks: ["locks"], operations: ["names", "mounts"],
  top: ["mounts", "users", "servers", "files"], history: ["series"], quotas: ["quotas"], events: ["events"], classes: ["classes"],
};
const longest = 60;

// ask gives what is known of an answer: {value, error, absent, locked, at}. All are undefined at first. Once something was
// answered value stays, also when the next answer is an error. absent: the master that leads, or this one, does not know the question.
// locked: it wants the token.
export function ask(name, args = {}) {
  const address = "api/" + name + query(args);
  wanted.add(address);
  if (!answers.has(address)) answers.set(address, { name, args, due: 0, fails: 0 });
  return answers.get(address);
}

// askAll is ask for a list that comes in parts: value is [list, whether there is more]. It takes at most so many parts.
export function askAll(name, list, args = {}, parts = 1) {
  let from, all = [], first;
  for (let i = 0; i < parts; i++) {
    const a = ask(name, { ...args, from });
    first ??= a;
    if (!a.value) break;
    all = all.concat(a.value[list]);
    from = a.value.next;
    if (!from) break;
  }
  return { ...first, value: first.value && [all, Boolean(from)] };
}

function query(args) {
  const given = Object.entries(args).filter(([, v]) => v);
  return given.length ? "?" + queryOf(given) : "";
}

// drawing calls draw and notes what it asks for; whenever an answer comes, again is called.
export function drawing(draw, again) {
  wanted = new Set();
  redraw = again;
  try {
    draw();
  } finally {
    for (const address of answers.keys()) {
      if (answers.size > 50 && !wanted.has(address)) answers.delete(address);
    }
    next();
  }
}

// askAgain has everything asked at once, whatever its last answer was.
export function askAgain() {
  for (const a of answers.values()) Object.assign(a, { due: 0, fails: 0, error: undefined });
  next();
}

function next() {
  clearTimeout(timer);
  if (document.hidden) return; // nobody looks
  let wait = longest * 1000;
  for (const address of wanted) {
    const a = answers.get(address);
    if (a.busy) continue;
    if (a.due <= performance.now()) fetchOne(address, a);
    else wait = Math.min(wait, a.due - performance.now());
  }
  timer = setTimeout(next, wait);
}

async function fetchOne(address, a) {
  const begun = performance.now();
  let size = 0;
  a.busy = true;
  try {
    const reply = await fetch(address, { cache: "no-store", signal: AbortSignal.timeout(30000) });
    const text = await reply.text();
    size = text.length;
    const error = reply.ok ? undefined : errorIn(text);
    a.absent = reply.status === 501 || reply.status === 404 && error === undefined;
    a.locked = reply.status === 401;
    if (!reply.ok) throw new Error(error ?? `${reply.status} ${reply.statusText}`);
    a.value = JSON.parse(text);
    for (const l of lists[a.name]) a.value[l] ??= [];
    a.at = Date.now();
    a.error = undefined;
    a.fails = 0;
  } catch (e) {
    a.error = e.name === "TimeoutError" ? "it took longer than 30 s" : e.message;
    a.fails++;
  }
  a.busy = false;
  const now = performance.now(), often = a.name === "history" ? historySeconds[a.args.span] : seconds[a.name];
  const wait = a.fails ? Math.min(2 ** a.fails, 15) : Math.max(often, Math.min(longest, Math.max(size / 300000, (now - begun) / 100)));
  a.due = now + wait * 1000;
  redraw();
}

// errorIn finds the message in {"error": ...}; undefined: there is none.
function errorIn(text) {
  try {
    return JSON.parse(text).error;
  } catch {
    return undefined;
  }
}

document.addEventListener("visibilitychange", next);
