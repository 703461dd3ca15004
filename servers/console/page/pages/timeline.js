// @ts-nocheck
// Time: who did what, the difference of two moments, and the story of any object.

import { readPresent } from "../core/api.js";
import { h } from "../core/dom.js";
import { here, past, to } from "../core/place.js";
import { mayRevert } from "../core/session.js";
import { moment, number, sum, words } from "../core/words.js";
import { bringBack, changeList, veiled } from "../parts/changes.js";
import { AREAS, entries, readBack, readWhy, revertButton, why } from "../parts/events.js";
import { bars } from "../parts/time.js";
import { button, empty, filter, heading, link, name, pager, quiet, section, tabs } from "../parts/widgets.js";

const ROWS = 50;
const AUTHORS_MAX = 10;
/** The kinds that manifests declare, and that can so be brought back. */
const DECLARED = ["machine", "boot_template", "zone", "kv", "app"];

const areasOf = (group) => (Object.hasOwn(AREAS, group) ? AREAS[group] : []);
const groupLabel = (group) => (group === "names" ? "DNS" : group[0].toUpperCase() + group.slice(1));
const groups = () =>
  tabs("area", { "": "All", ...Object.fromEntries(Object.keys(AREAS).map((group) => [group, groupLabel(group)])) });

export const timeline = {
  section: "timeline",
  manual: "guides/history.md",
  title: () => "Timeline",
  topic: ({ query }) => ({ area: areasOf(query.area), object: query.object }),

  async load({ query: { area, actor, object, before } }) {
    const [page, counts] = await Promise.all([
      readBack("timeline", { area: areasOf(area), actor, object, before, limit: ROWS }, 5),
      !object && readPresent("journal/counts", { spans: 80, by_area: true }),
    ]);
    return { ...page, spans: counts?.spans ?? [] };
  },

  view({ items, next, spans }, { query }) {
    const lane = ([group, areas]) => {
      const amounts = spans.map((span) => sum(areas.map((area) => span.areas?.[area] ?? 0)));
      return sum(amounts) > 0 && [quiet(groupLabel(group)), bars(amounts)];
    };
    const ends = spans.length > 0 && h("div.ends.quiet", h("span", moment(spans[0].since)), h("span", "Now"));
    const span =
      items.length > 1 && to("difference", { from: items.at(-1).revision - 1, to: items[0].revision, area: query.area });
    return [
      heading(
        "Timeline",
        query.object && [name(query.object), h("a", { href: here({ object: null }) }, "Clear filter")],
        filter("actor", "Filter by actor"),
      ),
      spans.length > 0 && h("div.lanes", Object.entries(AREAS).map(lane), ends),
      h("div.tools", groups(), span && h("a", { href: span }, "View combined changes")),
      entries(items, {
        isExact: true,
        nothing: next ? "No recent events match. Older events are on the next page." : "No matching events.",
      }),
      pager(next, "before"),
    ];
  },
};

/** The later revision of a difference, if not the present. */
const end = (query) => query.to ?? query.at;

export const difference = {
  section: "timeline",
  manual: "guides/history.md",
  title: () => "Changes",
  // Two revisions always differ in the same way: only a difference from the present moves.
  topic: ({ query }) => ({ area: end(query) ? "system" : areasOf(query.area) }),

  async load({ query }) {
    const area = areasOf(query.area);
    const diff = await readPresent("diff", { from: query.from ?? 0, to: end(query), area, cursor: query.cursor, limit: 40 });
    return {
      ...diff,
      authors: await readBack("timeline", { area, after: diff.from, before: diff.to + 1, limit: AUTHORS_MAX }, 1),
    };
  },

  view({ from, to: until, items, next, authors }, { query }) {
    const revision = (at) => h("a", { href: to("", { at }) }, number(at));
    const change = ({ object, became, fields }) => {
      const [kind, id] = object.split(/\/(.*)/s);
      const isPart = ["build", "release", "rollout", "instance"].includes(kind);
      const title =
        id == null ? words(kind) : [quiet(`${words(kind)} `), isPart ? link("app", id.split("/")[0], id) : link(kind, id)];
      return { how: became, title, fields: veiled(fields) };
    };
    // What the page shows is what is brought back, unless it shows only a part.
    const objects =
      end(query) && !next && !query.cursor
        ? items.map(({ object }) => object).filter((object) => !/^(build|release|rollout|instance)\//.test(object))
        : null;
    const canGoBack = mayRevert() && items.length > 0 && (!end(query) || objects?.length > 0);
    return [
      heading(
        "Changes",
        h("span", "From revision ", revision(from), " to ", end(query) ? revision(until) : "now"),
        canGoBack && button("Revert changes", () => bringBack(from, { objects: objects ?? [], areas: areasOf(query.area) })),
      ),
      h("div.tools", groups(), filter("from", "From revision"), filter("to", "To revision", "To revision (default: latest)")),
      items.length ? changeList(items.map(change)) : empty("No changes."),
      pager(next),
      authors.items.length > 0 &&
        section(
          "Changed by",
          entries(authors.items, { isExact: true }),
          authors.next &&
            h("a", { href: to("timeline", { at: null, area: query.area, before: authors.next }) }, "Earlier changes"),
        ),
    ];
  },
};

/** The page of an object that has no other: how it came to be. */
export const story = {
  manual: "guides/history.md",
  title: ({ kind, name }) => name || kind,
  topic: () => ({ area: [AREAS.machines, AREAS.access, "files"].flat() }),

  async load({ kind, name }) {
    const missing = (problem) => Promise.reject(problem.code === "query_invalid" ? new Error("Page not found.") : problem);
    return readWhy(name ? `${kind}/${name}` : kind, 30).catch(missing);
  },

  view: (told, at) => [
    heading(name(at.name || words(at.kind)), quiet(words(at.kind)), DECLARED.includes(at.kind) && revertButton(at.kind, at.name)),
    why(`${at.kind}/${at.name}`, told),
  ],
};

/** The page of an object that does not exist at the moment that is shown. */
export function absent(at, told) {
  const kind = at.kind === "kv" ? "key" : words(at.kind);
  const about = quiet(past() ? `This ${kind} did not exist at that time.` : `This ${kind} does not exist.`);
  return [heading(name(at.name), about), why(`${at.kind}/${at.name}`, told)];
}
