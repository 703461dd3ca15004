// @ts-nocheck
// Keys and files, a folder at a time.

import { read } from "../core/api.js";
import { h } from "../core/dom.js";
import { here, place } from "../core/place.js";
import { pageQuery, sortablePage } from "./list.js";
import { filter, quiet } from "./widgets.js";

export const readFolder = (tree) => read(`folders/${tree}`, { prefix: place().query.prefix, ...pageQuery() });

/** `leaf(item, label)` draws the name of what is no folder; `cells` are the further columns of such rows. */
export function folder(page, leaf, cells, nothing) {
  const { prefix = "" } = place().query;
  const parts = prefix.split("/").slice(0, -1);
  const inside = prefix.lastIndexOf("/") + 1;
  const into = (prefix, text) => h("a.name", { href: here({ prefix, cursor: null, row: null }) }, text);
  const trail = parts.map((part, depth) => [" / ", into(`${parts.slice(0, depth + 1).join("/")}/`, part || "(empty)")]);
  function name(item) {
    if (item.name == null) return quiet(`${item.name_base64} (base64)`);
    return item.folder ? into(item.name, item.name.slice(inside)) : leaf(item, item.name.slice(inside) || item.name);
  }
  const leafCells = Object.entries(cells).map(([title, cell]) => [
    title,
    cell.show ? cell : (item) => !item.folder && cell(item),
  ]);
  return [
    h("div.tools", h("span.trail", into(null, "Root"), trail), filter("prefix", "Filter by prefix")),
    sortablePage(page, { Name: name, ...Object.fromEntries(leafCells) }, prefix ? "No names match this prefix." : nothing),
  ];
}
