// Tables that sort and page a list. The address holds the order and the position.

import { h } from "../core/dom.js";
import { here, place } from "../core/place.js";
import { number } from "../core/words.js";
import { notice, paged, pager, table } from "./widgets.js";

const ROWS = 40;
/** The most items that the API returns in one response. */
const SORTED_MAX = 5000;
const collator = new Intl.Collator("en", { numeric: true });

/**
 * The text of a cell, with times in a form that sorts.
 * @param {View} view
 * @returns {string}
 */
function textOf(view) {
  if (Array.isArray(view)) return view.map(textOf).join("");
  if (view && typeof view === "object") return String(view.attributes.datetime ?? textOf(view.children));
  return view == null || view === false ? "" : String(view);
}

/**
 * Empty cells come last in either direction.
 * @template T
 * @param {T[]} items
 * @param {Exclude<Column<T>, false>} column
 * @param {number} direction
 */
function sorted(items, column, direction) {
  const keyed = items.map((item) => ({ item, key: ("by" in column ? column.by(item) : textOf(column(item))) ?? "" }));
  keyed.sort(({ key: a }, { key: b }) => {
    if (a === "" || b === "") return Number(a === "") - Number(b === "");
    return direction * (typeof a === "number" && typeof b === "number" ? a - b : collator.compare(String(a), String(b)));
  });
  return keyed.map(({ item }) => item);
}

/** @param {string} title */
const label = (title) => title.replace(/[#?]+$/, "");

/**
 * @template T
 * @param {string} key Distinguishes the list from others on the page.
 * @param {T[]} items In their default order.
 * @param {Record<string, Column<T>>} columns By title, as for `table`.
 * @param {string} [nothing]
 * @param {number} [rows]
 * @returns {View}
 */
export function sortable(key, items, columns, nothing, rows = ROWS) {
  const parameter = `${key}_by`;
  const order = place().query[parameter] ?? "";
  const [isDescending, chosen] = [order.startsWith("-"), order.replace(/^-/, "")];
  const column = Object.entries(columns).find(([title]) => label(title) === chosen)?.[1];
  const cells = Object.entries(columns).map(([title, cell]) => [title, cell && "show" in cell ? cell.show : cell]);
  /** @param {string} title */
  function header(title) {
    const isChosen = title === chosen;
    const href = here({ [parameter]: isChosen && !isDescending ? `-${title}` : title, [key]: null, cursor: null });
    return [{ "aria-sort": isChosen && (isDescending ? "descending" : "ascending") }, h("a", { href }, title)];
  }
  /** @param {T[]} some */
  const draw = (some) => table(some, Object.fromEntries(cells), nothing, items.length > 1 && header);
  return paged(key, column ? sorted(items, column, isDescending ? -1 : 1) : items, draw, rows);
}

/**
 * The query for a list that the server pages by name. Any other order requires the whole list.
 * @param {boolean} [isFiltered] A filter needs as much of the list as it can get.
 */
export function pageQuery(isFiltered = false) {
  const { row_by: order, cursor } = place().query;
  return order ? { limit: SORTED_MAX } : { cursor, limit: isFiltered ? SORTED_MAX : ROWS };
}

/**
 * Draws the response to `pageQuery`.
 * @template T
 * @param {{ items: T[], next?: string | null }} page
 * @param {Record<string, Column<T>>} columns
 * @param {string} [nothing]
 * @returns {View}
 */
export function sortablePage({ items, next }, columns, nothing) {
  if (!place().query.row_by || !next) return [sortable("row", items, columns, nothing), pager(next)];
  return notice(
    "fair",
    `This list has more than ${number(SORTED_MAX)} entries, which is too many to sort. Filter it, or `,
    h("a", { href: here({ row_by: null, row: null }) }, "list it by name"),
    ".",
  );
}

/**
 * A column of numbers.
 * @template T
 * @param {(item: T) => number | null | undefined} by
 * @param {(value: number) => View} format
 * @returns {Column<T>}
 */
export function numeric(by, format) {
  /** @param {T} item */
  function show(item) {
    const value = by(item);
    return value != null && format(value);
  }
  return { by, show };
}
