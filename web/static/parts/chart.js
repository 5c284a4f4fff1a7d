// A chart of figures over time. All charts of a page show their values at the same moment: the one under the pointer,
// or the one that was clicked, which is then in the address.

import { alter, place } from "../address.js";
import { element, show } from "./dom.js";
import { heights, times } from "./scale.js";
import { duration, time, value } from "./text.js";

// What is around the lines, and how high all of it is, grows with the text.
const em = parseFloat(getComputedStyle(document.documentElement).fontSize);
const above = 0.6 * em, below = 1.5 * em, left = 4.6 * em, right = 0.6 * em, low = 11 * em, high = 15 * em;

// chart makes one from {title, unit, step, end, lines, marks}: step in seconds, end in nanoseconds since 1970,
// lines [{name, values}] with null where nothing is known, marks [{time, text}] of things that happened.
export const chart = (model) => element("varve-chart", { model, "data-key": model.title, tabindex: 0, role: "group", "aria-label": `${model.title}; the arrow keys read it` });

let pointed = null; // milliseconds since 1970

// point moves the moment that all charts show.
function point(t) {
  if (t === pointed) return;
  pointed = t;
  document.querySelectorAll("varve-chart").forEach((c) => c.mark());
}

// moment is what charts show: the pointed one, else the clicked one; undefined: the last.
const moment = () => pointed ?? (Number(place().args.at) || undefined);

const mean = (list) => list.reduce((a, b) => a + b, 0) / list.length;

// short leaves out zeros behind the point.
const short = (text) => text.replace(/(\.\d*?)0+(?!\d)/, "$1").replace(/\.(?!\d)/, "");

class Chart extends HTMLElement {
  #model;
  #width = 0;
  #top = 1;
  #size = new ResizeObserver(() => this.#resize());

  get model() { return this.#model; }
  set model(m) {
    const old = this.#model;
    this.#model = m;
    if (!this.#width) return;
    if (old.lines === m.lines && old.marks?.[0]?.time === m.marks?.[0]?.time && old.marks?.length === m.marks?.length) this.mark();
    else this.#draw();
  }

  constructor() {
    super();
    this.addEventListener("pointermove", (e) => point(this.#timeAt(e)));
    this.addEventListener("pointerleave", () => point(null));
    this.addEventListener("click", (e) => this.#pin(this.#timeAt(e)));
    this.addEventListener("keydown", (e) => this.#key(e));
  }

  connectedCallback() { this.#size.observe(this); }

  disconnectedCallback() { this.#size.disconnect(); }

  #resize() {
    const width = Math.floor(this.clientWidth);
    if (!width || width === this.#width) return;
    this.#width = width;
    this.#draw();
  }

  get #length() { return Math.max(1, ...this.#model.lines.map((l) => l.values.length)); }
  get #end() { return this.#model.end / 1e6; }
  get #begin() { return this.#end - this.#length * this.#model.step * 1000; }
  get #height() { return this.#width > 65 * em ? high : low; }

  #x(t) { return left + (t - this.#begin) / (this.#end - this.#begin) * (this.#width - left - right); }
  #y(v) { return above + (1 - v / this.#top) * (this.#height - above - below); }

  #timeAt(e) {
    const box = this.querySelector("svg")?.getBoundingClientRect();
    if (!box || e.clientY < box.top) return null;
    const share = (e.clientX - box.left - left) / (this.#width - left - right);
    return share < 0 || share > 1 ? null : Math.round(this.#begin + share * (this.#end - this.#begin));
  }

  #pin(t) { alter({ at: t === null || place().args.at ? "" : t }); }

  // Arrows move the moment by a hundredth, Enter keeps it, Escape forgets it.
  #key(e) {
    const by = { ArrowLeft: -1, ArrowRight: 1 }[e.key];
    if (by) point(Math.min(this.#end, Math.max(this.#begin, (moment() ?? this.#end) + by * (this.#end - this.#begin) / 100)));
    else if (e.key === "Enter") this.#pin(pointed);
    else if (e.key === "Escape") { point(null); if (place().args.at) this.#pin(null); }
    else return;
    e.preventDefault();
  }

  #draw() {
    const m = this.#model, ticks = heights(Math.max(0, ...m.lines.map((l) => l.values.reduce((a, b) => Math.max(a, b ?? 0), 0))), m.unit);
    this.#top = ticks.at(-1);
    const bottom = this.#height - below;
    show(this,
      element("div", { class: "legend" }, element("h3", null, m.title), element("span", { class: "when" }), element("dl")),
      element("svg", { width: this.#width, height: this.#height, role: "img", "aria-label": this.#summary() },
        ticks.map((v) => [element("line", { class: "grid", x1: left, x2: this.#width - right, y1: this.#y(v), y2: this.#y(v) }),
          element("text", { class: "high", x: left - 0.4 * em, y: this.#y(v) + 0.3 * em }, short(value(v, m.unit)))]),
        times(this.#begin, this.#end, Math.max(2, Math.floor(this.#width / em / 6.5))).map(([t, text]) =>
          this.#x(t) < this.#width - 1.7 * em && this.#x(t) > left + 0.7 * em &&
          [element("line", { class: "grid", x1: this.#x(t), x2: this.#x(t), y1: above, y2: bottom }),
            element("text", { class: "wide", x: this.#x(t), y: bottom + 1.1 * em }, text)]),
        (m.marks ?? []).filter((k) => k.time / 1e6 > this.#begin && k.time < m.end).map((k, i) => {
          const x = this.#x(k.time / 1e6), atEnd = x > this.#width - 6 * em; // only the first has its text: they may be close
          return element("g", { class: "event" }, element("line", { x1: x, x2: x, y1: above, y2: bottom }),
            i === 0 && element("text", { class: atEnd && "high", x: x + (atEnd ? -0.3 : 0.3) * em, y: above + 0.7 * em }, k.text));
        }),
        m.lines.map((l, i) => {
          const { line, ground } = this.#paths(l.values);
          return [element("path", { class: `ground line${i}`, d: ground }), element("path", { class: `line${i}`, d: line })];
        }),
        element("line", { class: "moment", y1: above, y2: bottom })));
    this.mark();
  }

  // #paths gives a line through the means of what one pixel shows, and the ground between the least and the most of it.
  // Where nothing is known there is nothing.
  #paths(values) {
    const each = Math.max(1, Math.ceil(values.length / (this.#width - left - right))), first = this.#length - values.length;
    const runs = [[]];
    for (let i = 0; i < values.length; i += each) {
      const known = values.slice(i, i + each).filter((v) => v !== null && v !== undefined);
      if (known.length) runs.at(-1).push([this.#x(this.#begin + (first + i + each / 2) * this.#model.step * 1000), mean(known), Math.min(...known), Math.max(...known)]);
      else if (runs.at(-1).length) runs.push([]);
    }
    const through = (points, at) => points.map((p) => `${p[0].toFixed(1)} ${this.#y(p[at]).toFixed(1)}`).join("L");
    const drawn = runs.filter((r) => r.length);
    return {
      line: drawn.map((r) => `M${through(r, 1)}h0.1`).join(""), // one that is alone is a dot
      ground: each > 1 ? drawn.map((r) => `M${through(r, 3)}L${through(r.toReversed(), 2)}Z`).join("") : "",
    };
  }

  // at is the value of a line at a time; null: it is not known.
  #at(line, t) {
    const back = Math.floor((this.#end - t) / 1000 / this.#model.step);
    return line.values[line.values.length - 1 - Math.max(0, Math.min(back, this.#length - 1))] ?? null;
  }

  // mark shows the values of the moment.
  mark() {
    if (!this.#width) return;
    const t = moment(), inside = t !== undefined && t >= this.#begin && t <= this.#end, m = this.#model;
    this.querySelector(".when").textContent = inside ? time(t * 1e6) : "";
    show(this.querySelector("dl"), m.lines.map((l, i) => element("div", { class: "line" + i },
      element("dt", null, l.name), element("dd", null, value(this.#at(l, inside ? t : this.#end), m.unit)))));
    this.querySelector(".legend").setAttribute("aria-live", document.activeElement === this && pointed ? "polite" : "off");
    const line = this.querySelector(".moment");
    line.classList.toggle("on", inside);
    if (inside) ["x1", "x2"].forEach((a) => line.setAttribute(a, this.#x(t)));
  }

  // #summary is the chart for those who do not see it.
  #summary() {
    const m = this.#model;
    return `${m.title}, the last ${duration(this.#length * m.step)}. ` + m.lines.map((l) => {
      const known = l.values.filter((v) => v !== null);
      if (!known.length) return `${l.name}: not known`;
      const most = known.reduce((a, b) => Math.max(a, b));
      const when = (m.end / 1e9 - (l.values.length - l.values.indexOf(most)) * m.step) * 1e9;
      return `${l.name}: ${value(known.at(-1), m.unit)}, at most ${value(most, m.unit)} at ${time(when)}`;
    }).join(". ");
  }
}

customElements.define("varve-chart", Chart);
