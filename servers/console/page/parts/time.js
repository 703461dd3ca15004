// @ts-nocheck
// The bar of time: the whole journal from left to right, and the moment that every page shows.

import { readPresent } from "../core/api.js";
import { h } from "../core/dom.js";
import { go, here, isRevision, past, to } from "../core/place.js";
import { moment, number } from "../core/words.js";
import { ask } from "./dialog.js";
import { button } from "./widgets.js";

const SPANS = 160;

const bar = {
  spans: [],
  /** The time of the revision that is shown. */
  shown: null,
  /** Where the handle is while it is dragged. */
  dragged: null,
  /** Where it was dropped. Spans without changes share a revision, so the revision alone does not give the position. */
  dropped: null,
};

export async function readTime() {
  const at = past();
  const [{ spans }, last] = await Promise.all([
    readPresent("journal/counts", { spans: SPANS }),
    isRevision(at) ? readPresent("timeline", { before: Number(at) + 1, limit: 1 }) : null,
  ]);
  // A response for a moment that is no longer shown can arrive last.
  if (bar.dragged == null && at === past()) Object.assign(bar, { spans, shown: { at, time: last?.items[0]?.at } });
}

/** Columns for amounts, on a scale of logarithms: one change by a person stays visible beside a load of thousands. */
export function bars(amounts) {
  const most = Math.log(2 + Math.max(8, ...amounts));
  const column = (amount, x) => (amount ? `M${x + 0.15} 20h.7v-${((20 * Math.log(2 + amount)) / most).toFixed(1)}h-.7z` : "");
  const frame = { viewBox: `0 0 ${amounts.length || 1} 20`, preserveAspectRatio: "none", "aria-hidden": "true" };
  return h("svg.bars", frame, h("path", { d: amounts.map(column).join("") }));
}

function chooseMoment() {
  ask({
    title: "Go to a point in time",
    fields: {
      time: { label: "Time", type: "datetime-local", step: 1, optional: true },
      revision: { label: "Or revision", type: "number", min: 0, optional: true, value: past() },
    },
    verb: "Go",
    async apply({ time, revision }) {
      const since = time && new Date(new Date(time).getTime() + 1000).toISOString();
      const [span] = since ? (await readPresent("journal/counts", { since, until: since, spans: 1 })).spans : [];
      go(here({ at: span?.after ?? revision }));
    },
  });
}

export function timeBar(redraw) {
  const { spans, dragged } = bar;
  const at = past();
  const isAsDropped = spans[bar.dropped]?.last === Number(at);
  const found = isAsDropped ? bar.dropped : spans.findIndex((span) => span.last >= Number(at));
  const position = dragged ?? (at && found >= 0 ? found : SPANS);
  const time = bar.shown?.at === at && bar.shown?.time;
  let label = at ? `As of ${time ? `${moment(time)}, ` : ""}revision ${number(at)}` : "Now";
  if (at && !isRevision(at)) label = "Invalid revision";
  if (dragged != null) label = spans[dragged] ? `As of ${moment(spans[dragged].until)}` : "Now";
  function endDrag() {
    bar.dragged = null;
    redraw();
  }
  const handle = {
    type: "range",
    max: SPANS,
    value: position,
    "aria-label": "Point in time",
    "aria-valuetext": label,
    oninput({ target }) {
      bar.dragged = target.valueAsNumber;
      redraw();
    },
    // An earlier state costs the node time, so it is only read once the handle is let go.
    onchange({ target }) {
      bar.dragged = null;
      bar.dropped = target.valueAsNumber;
      go(here({ at: spans[target.valueAsNumber]?.last, before: null }));
      redraw();
    },
    // A drag that ends where it began fires no `change`.
    onpointerup: endDrag,
    onpointercancel: endDrag,
    // Keys step from one span with changes to the next.
    onkeydown(event) {
      const back = () => spans.findLast((span) => span.last < (at ?? spans.at(-1).last));
      const step = { ArrowLeft: back, ArrowRight: () => at && spans.find((span) => span.last > Number(at)) }[event.key];
      if (!step) return;
      event.preventDefault();
      const span = step();
      if (span || event.key === "ArrowRight") go(here({ at: span?.last }));
    },
  };
  return h(
    "div.time",
    { class: (at || position < SPANS) && "past" },
    h("span.quiet.extra", spans[0] && moment(spans[0].since)),
    h("div.track", bars(spans.map((span) => span.last - span.after)), h("input", handle)),
    h(
      "div.moment",
      button(label, chooseMoment, { class: "plain", title: "Go to a point in time" }),
      isRevision(at) && h("a", { href: to("difference", { from: at, at: null }) }, "Changes since"),
      at && h("a", { href: here({ at: null }) }, "Back to now"),
    ),
  );
}
