// How much of a limit is in use.

import { h } from "../core/dom.js";
import { number, size } from "../core/words.js";

/** @param {number} mib */
export const mebibytes = (mib) => size(mib * 2 ** 20);

/** @param {number} milli */
export const cores = (milli) => number(milli / 1000);

/**
 * @param {number} used
 * @param {number | null | undefined} limit
 * @param {(value: number) => string} [format]
 * @returns {View}
 */
export function usage(used, limit, format = number) {
  if (limit == null) return format(used);
  const share = limit > 0 ? used / limit : Math.sign(used);
  // The content security policy forbids a `style` attribute, so the style sheet has a class for each tenth.
  const tenths = Math.min(10, Math.ceil(share * 10));
  return h("span.meter", { class: `fill-${tenths}${share >= 0.9 ? " high" : ""}` }, `${format(used)} of ${format(limit)}`);
}

/**
 * A column of `usage`, sorted by the share in use.
 * @template T
 * @param {(item: T) => [number, number | null | undefined] | null | undefined} read
 * @param {(value: number) => string} [format]
 * @returns {Column<T>}
 */
export function usageColumn(read, format) {
  return {
    show(item) {
      const amounts = read(item);
      return amounts && usage(...amounts, format);
    },
    by(item) {
      const amounts = read(item);
      return amounts && amounts[0] / (amounts[1] || Number.MAX_SAFE_INTEGER);
    },
  };
}
