// A table that sorts and filters. Of a long one only the rows that can be seen are made.

import { alter, here, place } from "../address.js";
import { element, show } from "./dom.js";
import { count, name, plural } from "./text.js";

const longTable = 150; // rows from which on only those in sight are made
const filterFrom = 8; // rows from which on there is a field for the filter

// table makes one from {name, label, columns, rows, sort, short, empty, more}:
//   name     of its arguments in the address, as in "disks.sort"; none: it is the view's main table, with "sort"
//   label    what the rows are, as in "disks"
//   columns  {name, value, order, cell, figure, minor, about}: value(row) is filtered and sorted by, unless order(row) says where
//            it comes; cell(row) is shown; without it, the value as text;
//            figures stand on the right and sort downwards first; minor columns are left out on phones, and
//            elsewhere from the right as far as the table does not fit, until a link asks for all
//   sort     the name of the column by which it is sorted at first, with "-" in front for downwards
//   short    it needs no filter
//   empty    what it says without rows
//   more     what stands below it, such as a link for the next part
export const table = (model) => element("varve-table", { model, "data-key": model.label });

class Table extends HTMLElement {
  #model;
  #shown = []; // the rows that match, in order
  #height = 33; // of a row
  #parts;
  #width; // for which it was drawn
  #leftOut = []; // names of the columns that do not fit

  get model() { return this.#model; }
  set model(m) {
    this.#model = m;
    if (this.#parts) this.#draw();
  }

  connectedCallback() {
    if (!this.#parts) {
      this.#parts = {
        bar: element("div", { class: "bar" }),
        scroll: element("div", { class: "scroll" }, element("table", null, element("thead"), element("tbody"))),
      };
      this.#parts.scroll.addEventListener("scroll", () => requestAnimationFrame(() => this.#body()));
      new ResizeObserver(() => requestAnimationFrame(() => this.#resized())).observe(this.#parts.scroll);
      this.append(this.#parts.bar, this.#parts.scroll);
    }
    this.#draw();
  }

  #resized() {
    if (this.#width !== this.offsetWidth) this.#draw();
    else if (this.#shown.length > longTable) this.#body();
  }

  #argument(what) { return this.#model.name ? `${this.#model.name}.${what}` : what; }

  #draw() {
    const m = this.#model, args = place().args;
    const filter = args[this.#argument("filter")] ?? "", order = args[this.#argument("sort")] ?? m.sort ?? "";
    this.#shown = sorted(matching(m, filter), m.columns, order);
    const long = this.#shown.length > longTable;
    this.#parts.scroll.className = long ? "scroll long" : "scroll";
    this.#parts.scroll.hidden = m.rows.length === 0;
    // A part of the page that scrolls can be reached by keyboard, and says what it is.
    for (const [k, v] of Object.entries({ tabindex: 0, role: "region", "aria-label": m.label })) {
      if (long) this.#parts.scroll.setAttribute(k, v);
      else this.#parts.scroll.removeAttribute(k);
    }
    const t = this.#parts.scroll.firstChild;
    t.setAttribute("aria-label", m.label);
    t.setAttribute("aria-rowcount", this.#shown.length + 1);
    const cells = () => {
      show(t.tHead, element("tr", null, m.columns.map((c) => this.#head(c, order))));
      this.#body();
    };
    cells();
    const before = this.#leftOut.join();
    this.#leftOut = args[this.#argument("columns")] === "all" ? [] : this.#surplus(order);
    if (this.#leftOut.join() !== before) cells();
    this.#bar(filter);
    this.#width = this.offsetWidth;
  }

  // #surplus names the minor columns without which the table fits. One that is left out needs some more room to come back, or
  // it would come and go with the digits of the others.
  #surplus(order) {
    const { scroll } = this.#parts, t = scroll.firstChild, { columns } = this.#model, out = [], left = scroll.scrollLeft;
    t.className = "measured";
    let over = t.offsetWidth - scroll.clientWidth;
    const widths = [...t.tHead.rows[0].cells].map((cell) => cell.offsetWidth);
    t.className = "";
    scroll.scrollLeft = left;
    for (let i = columns.length - 1; i >= 0; i--) {
      const c = columns[i];
      if (!c.minor || widths[i] === 0 || c.name === order.replace(/^-/, "") || over <= (this.#leftOut.includes(c.name) ? -24 : 0)) continue;
      out.push(c.name);
      over -= widths[i] - 1; // they are rounded
    }
    return out;
  }

  #classes(c) { return [c.figure && "figure", c.minor && "minor", this.#leftOut.includes(c.name) && "left-out"].filter(Boolean).join(" ") || undefined; }

  #bar(filter) {
    const m = this.#model, all = m.rows.length, columns = this.#argument("columns");
    const field = element("input", {
      type: "search", placeholder: "Filter", "aria-label": `Filter ${m.label}`, spellcheck: "false",
      oninput: (e) => alter({ [this.#argument("filter")]: e.target.value }),
    });
    const number = this.#shown.length === all ? count(all) : `${count(this.#shown.length)} of ${count(all)}`;
    show(this.#parts.bar,
      all === 0 && element("p", { class: "empty" }, m.empty ?? `No ${m.label}.`),
      !m.short && (all >= filterFrom || filter !== "") && [field, element("span", { role: "status" }, `${number} ${m.label}`)],
      this.#leftOut.length > 0 && element("a", { href: here({ [columns]: "all" }), title: this.#leftOut.toReversed().join(", ") }, `Show ${plural(this.#leftOut.length, "more column")}`),
      place().args[columns] === "all" && element("a", { href: here({ [columns]: "" }) }, "Show only the columns that fit"),
      m.more);
    const now = this.#parts.bar.querySelector("input");
    if (now && now.value !== filter) now.value = filter;
  }

  #head(c, order) {
    const down = order === "-" + c.name, up = order === c.name;
    const next = down ? c.name : up ? "-" + c.name : c.figure ? "-" + c.name : c.name;
    return element("th", { scope: "col", class: this.#classes(c), title: c.about, "aria-sort": down ? "descending" : up ? "ascending" : undefined },
      element("a", { href: here({ [this.#argument("sort")]: next }) }, name(c.name), element("span", { "aria-hidden": "true" }, down ? " ▼" : up ? " ▲" : "")));
  }

  // #body makes the rows that are in sight, and two empty ones as high as those before and after.
  #body() {
    const { scroll } = this.#parts, body = scroll.firstChild.tBodies[0], rows = this.#shown, columns = this.#model.columns;
    let from = 0, to = rows.length;
    if (rows.length > longTable) {
      const middle = body.querySelector("tr:not(.space)");
      if (middle?.offsetHeight) this.#height = middle.offsetHeight;
      from = Math.max(0, Math.min(Math.floor(scroll.scrollTop / this.#height) - 10, rows.length - 10));
      from -= from % 2; // the stripes stay where they are
      to = Math.min(rows.length, from + Math.ceil(scroll.clientHeight / this.#height) + 20);
    }
    const space = (n) => element("tr", { class: "space", "aria-hidden": "true" }, element("td", { colspan: columns.length, height: n * this.#height }));
    show(body, from > 0 && space(from), rows.slice(from, to).map((r, i) => element("tr", { "aria-rowindex": from + i + 2 },
      columns.map((c) => element("td", { class: this.#classes(c) }, c.cell ? c.cell(r) : name(c.value(r)))))), to < rows.length && space(rows.length - to));
  }
}

// matching are the rows that have all words of the filter in their values or in what is shown.
function matching(m, filter) {
  const words = filter.toLowerCase().split(/\s+/).filter(Boolean);
  if (!words.length) return m.rows;
  const text = (r) => m.columns.map((c) => c.figure ? "" : c.value(r)).join("\n").toLowerCase();
  return m.rows.filter((r) => { const t = text(r); return words.every((w) => t.includes(w)); });
}

function sorted(rows, columns, order) {
  const c = columns.find((x) => x.name === order.replace(/^-/, ""));
  if (!c) return rows;
  const down = order.startsWith("-") ? -1 : 1, words = new Intl.Collator("en", { numeric: true });
  const keyed = rows.map((r) => [(c.order ?? c.value)(r), r]);
  keyed.sort(([a], [b]) => {
    const none = (a === undefined || a === null) - (b === undefined || b === null); // what is not known comes last
    return none || down * (typeof a === "string" ? words.compare(a, b) : a - b);
  });
  return keyed.map(([, r]) => r);
}

customElements.define("varve-table", Table);
