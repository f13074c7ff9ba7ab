// Building blocks that the pages share.

import { h } from "./dom.js";
import { count } from "./format.js";

export function card(title, controls, ...content) {
  return h("section.card", { "aria-label": title }, h("div.toolbar", {}, h("h2", {}, title), controls), content);
}

/** A row of headline figures, each `[label, value, note, tone]`. */
export function tiles(...figures) {
  const tile = ([label, value, note, tone]) =>
    h("section.card", { "aria-label": label }, muted(label), h("strong", { class: tone }, value), muted(note));
  return h("div.tiles", {}, figures.map(tile));
}

export const muted = (text) => h("span.muted", {}, text);
export const empty = (text) => h("p.empty", {}, text);
export const badge = (text, tone = "muted") => h("span.badge", { class: tone }, text);
export const button = (label, onclick, attributes = {}) => h("button", { onclick, ...attributes }, label);

/** A table whose columns are `[heading, row => content, class]`; without rows it shows `placeholder`. */
export function table(rows, placeholder, columns) {
  if (rows.length === 0) return empty(placeholder);
  const headings = columns.map(([heading, , style]) => h("th", { class: style }, heading));
  const cells = (row) => columns.map(([, content, style]) => h("td", { class: style }, content(row)));
  const body = rows.map((row) => h("tr", {}, cells(row)));
  return h("div.scroll", {}, h("table", {}, h("thead", {}, h("tr", {}, headings)), h("tbody", {}, body)));
}

/** The search text and position of a paged list. */
export class Pager {
  search = "";
  offset = 0;
  total = 0;

  constructor(size, onchange) {
    this.size = size;
    this.onchange = onchange;
  }

  /** Returns the current page of `items`, for lists that the server does not page. */
  slice(items, text = String) {
    const matching = items.filter((item) => text(item).toLowerCase().includes(this.search.toLowerCase()));
    this.total = matching.length;
    return matching.slice(this.offset, this.offset + this.size);
  }

  searchBox() {
    const oninput = (event) => {
      this.search = event.target.value;
      this.#go(0);
    };
    return h("input", { type: "search", placeholder: "Search", "aria-label": "Search", value: this.search, oninput });
  }

  controls() {
    const { offset, size, total } = this;
    if (offset === 0 && total <= size) return null;
    return h(
      "div.toolbar.pager",
      {},
      muted(`${count(Math.min(offset + 1, total))}–${count(Math.min(offset + size, total))} of ${count(total)}`),
      button("Previous", () => this.#go(offset - size), { disabled: offset === 0 }),
      button("Next", () => this.#go(offset + size), { disabled: offset + size >= total }),
    );
  }

  #go(offset) {
    this.offset = offset;
    this.onchange();
  }
}

/** Asks the user to confirm a change. */
export function confirmed(question) {
  const dialog = document.querySelector("#confirm");
  dialog.querySelector("#question").textContent = question;
  dialog.returnValue = "cancel";
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.onclose = () => resolve(dialog.returnValue === "confirm");
  });
}
