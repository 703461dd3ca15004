// Charts of an app's requests, errors, latency and memory.

import { now } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { duration, moment, number, size, sum } from "../../core/words.js";
import { quiet, section } from "../../parts/widgets.js";

/** A new app's charts begin with one hour, and grow to 24. */
const INTERVALS_MIN = 12;
const HEIGHT = 40;

/** @param {number} us */
const latency = (us) => (us < 1_000_000 ? `≤ ${us / 1000} ms` : `≤ ${us / 1_000_000} s`);

/**
 * @param {Schemas["AppMetrics"]} metrics
 * @returns {View}
 */
export function charts({ points, step_ms: step, missing }) {
  const last = Math.floor(now() / step);
  const byInterval = new Map(points.map((point) => [Date.parse(point.at) / step, point]));
  const first = Math.min(last - INTERVALS_MIN + 1, ...byInterval.keys());
  const intervals = Array.from({ length: last - first + 1 }, (_, index) => byInterval.get(first + index));

  /**
   * @param {string} title
   * @param {"requests" | "errors" | "latency_p95_us" | "memory_bytes"} field
   * @param {(value: number) => string} format
   */
  function chart(title, field, format) {
    const values = intervals.map((point) => point?.[field] ?? 0);
    const peak = Math.max(...values);
    const isCount = field === "requests" || field === "errors";
    const headline = isCount ? sum(values) : values.findLast(Boolean);
    const bars = values.map((value, x) =>
      value ? `M${x + 0.1} ${HEIGHT}h.8v-${Math.max(1, (HEIGHT * value) / peak).toFixed(1)}h-.8z` : "",
    );
    /** @param {PointerEvent & { currentTarget: HTMLElement }} event */
    function onpointermove({ clientX, currentTarget }) {
      const { left, width } = currentTarget.getBoundingClientRect();
      const index = Math.min(values.length - 1, Math.max(0, Math.floor(((clientX - left) / width) * values.length)));
      const value = values[index] || isCount ? format(values[index]) : "no data";
      currentTarget.dataset.readout = `${moment((first + index) * step).replace(/:00$/, "")}  ${value}`;
    }
    const frame = { viewBox: `0 0 ${values.length} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" };
    return h(
      "div.chart",
      { class: field },
      quiet(title),
      h("strong", headline == null ? "no data" : format(headline)),
      h("div.plot", { onpointermove }, h("svg", frame, h("path", { d: bars.join("") }))),
      h("small", peak > 0 ? `Peak ${format(peak)}${isCount ? ` per ${duration(step)}` : ""}` : "\u00a0"),
    );
  }

  return section(
    "Metrics",
    [
      h(
        "div.charts",
        chart("Requests", "requests", number),
        chart("Errors (5xx)", "errors", number),
        chart("Latency (p95)", "latency_p95_us", latency),
        chart("Memory", "memory_bytes", size),
      ),
      missing.length > 0 && h("p.quiet", `Incomplete: ${missing.join("; ")}.`),
    ],
    quiet(`Last ${Math.min(24, Math.round((intervals.length * step) / 3_600_000))} h`),
  );
}
