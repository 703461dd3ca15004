// @ts-nocheck
// What pages are made of.

import { h } from "../core/dom.js";
import { go, here, past, place, to } from "../core/place.js";
import { moment, number, relative } from "../core/words.js";

/** The rows of a table that are in the document at a time. */
export const ROWS = 50;

/** Another filter makes another list. */
const FIRST_PAGE = { cursor: null, before: null, row: null, racks: null };

/** Text of users: whatever its direction, it does not reorder what is around it. */
export const name = (text) => h("bdi", text);

export const code = (text) => h("code", text);

export const quiet = (...children) => h("span.quiet", ...children);

/** The link to an object of the API. */
export const link = (kind, id, text = id) => h("a.name", { href: to(`${kind}/${id}`) }, text);

/** A time relative to now. A page that shows the past has exact times, because "ago" would be ambiguous there. */
export const when = (time, isExact = past()) =>
  time && h("time", { datetime: time, title: new Date(time).toString() }, isExact ? moment(time) : relative(time));

/** A state, with a mark that says by colour and by shape whether it is `well`, `idle`, `fair` or `bad`. */
export const state = (text, tone) => h(`span.state.${tone}`, text);

/** A text of the API, whose commands and names stand between backticks. */
export const prose = (text) => text.split("`").map((part, index) => (index % 2 ? code(part) : part));

export const notice = (tone, ...children) => h(`p.notice.${tone}`, ...children);

export const button = (text, onclick, attributes = {}) => h("button", { type: "button", onclick, ...attributes }, text);

/** A button in a row of a table; `of` tells it from those of other rows, for who cannot see them. */
export const rowButton = (text, of, onclick) => button(text, onclick, { class: "plain", "aria-label": `${text} ${of}` });

/** The head of a page: what it is about, its state, and what can be done. */
export function heading(title, about, ...actions) {
  return h("div.heading", h("h1", { tabindex: -1 }, title), h("div.about", about), h("div.actions", actions));
}

export function section(title, content, ...actions) {
  return h("section", { key: title }, h("div.title", h("h2", title), h("div.actions", actions)), content);
}

/** Two columns on a desk, one on a phone. */
export const columns = (main, side) => h("div.columns", h("div.wide", main), h("div.narrow", side));

export const empty = (text) => h("p.empty", prose(text));

/** Names with their values; those without one are left out. */
export function facts(pairs) {
  const known = Object.entries(pairs).filter(([, value]) => value != null && value !== false && value.length !== 0);
  return h(
    "dl",
    known.map(([term, value]) => [h("dt", term), h("dd", value)]),
  );
}

/**
 * `cells` has a function for each column, by its title. A title that ends with `#` is that of numbers, with `?` of what a phone
 * leaves out; `actions` has buttons, and `select` checkboxes. A column with nothing in it is left out. `header(title)` returns
 * the attributes and content of a column's header.
 */
export function table(items, cells, nothing = "None.", header) {
  if (!items.length) return empty(nothing);
  const kinds = (title) => ({
    class: [
      title.includes("#") && "number",
      title.includes("?") && "extra",
      title === "actions" && "buttons",
      title === "select" && "select",
    ]
      .filter(Boolean)
      .join(" "),
  });
  const isBlank = (value) => [value].flat().every((part) => part == null || part === false || part === "");
  const shown = Object.entries(cells)
    .map(([title, cell]) => [title, cell ? items.map((item) => cell(item)) : []])
    .filter(([, values]) => !values.every(isBlank));
  const head = shown.map(([title]) => {
    if (["actions", "select"].includes(title)) return h("th", kinds(title), h("span.unseen", title));
    const text = title.replace(/[#?]+$/, "");
    const [attributes, content] = header ? header(text) : [{}, text];
    return h("th", { ...kinds(title), ...attributes }, content);
  });
  const rows = items.map((_, row) =>
    h(
      "tr",
      shown.map(([title, values]) => h("td", kinds(title), [values[row]])),
    ),
  );
  return h("table", h("thead", h("tr", head)), h("tbody", rows));
}

/** Scrolls back to the start of a list after a click on one of its pager's links. */
function showTop({ target, currentTarget }) {
  const top = currentTarget.previousElementSibling?.getBoundingClientRect().top;
  if (target.href && top < 0) scrollBy(0, top - innerHeight / 4);
}

/** Draws a part of a list that the page has whole; the parameter `key` of the address says which. */
export function paged(key, items, draw, length = ROWS) {
  const from = Math.max(0, Math.min(Number(place().query[key]) || 0, items.length - 1));
  const until = Math.min(from + length, items.length);
  const pager = h(
    "p.pager",
    { onclick: showTop },
    `${number(from + 1)} to ${number(until)} of ${number(items.length)}`,
    from > 0 && h("a", { href: here({ [key]: Math.max(0, from - length) || null }) }, "Previous"),
    until < items.length && h("a", { href: here({ [key]: until }) }, "Next"),
  );
  return [draw(items.slice(from, until)), items.length > length && pager];
}

/** The links to other pages of a list that the node has. */
export function pager(next, key = "cursor") {
  const isLater = place().query[key];
  const first = isLater && h("a", { href: here({ [key]: null }) }, "First");
  return (isLater || next) && h("p.pager", { onclick: showTop }, first, next && h("a", { href: here({ [key]: next }) }, "Next"));
}

/** A field that sets a parameter of the address, on Enter. */
export function filter(key, label, placeholder = label) {
  const pageOf = () => `${place().kind}/${place().name}`;
  const page = pageOf();
  // Leaving the page also ends the edit.
  const onchange = ({ target }) => pageOf() === page && go(here({ ...FIRST_PAGE, [key]: target.value.trim() }));
  const attributes = { type: "search", "aria-label": label, placeholder, spellcheck: "false" };
  return h("input.filter", { key: `${page}?${key}`, ...attributes, value: place().query[key], onchange });
}

/** Links that choose the value of a parameter. */
export function tabs(key, choices) {
  const chosen = place().query[key] ?? "";
  const tab = ([value, text]) =>
    h("a", { href: here({ ...FIRST_PAGE, [key]: value }), "aria-current": value === chosen && "true" }, text);
  return h("span.tabs", Object.entries(choices).map(tab));
}
