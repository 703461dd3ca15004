// @ts-nocheck
// All racks at one glance: a cell for each machine, in its place. A rack is a few paths, however many machines it has.

import { h } from "../core/dom.js";
import { go, here, place, to } from "../core/place.js";
import { paged } from "./widgets.js";

/** Each takes up to seven elements. */
const RACKS = 128;
const [ACROSS, PITCH] = [8, 9];

/** The tone of each state of a machine. */
export const TONES = {
  healthy: "well",
  unhealthy: "bad",
  unreachable: "gone",
  updating: "fair",
  retiring: "fair",
  uninitialized: "idle",
  retired: "idle",
};

/** Tones differ in shape too, for who does not tell their colours apart. */
const SHAPES = {
  well: (x, y) => `M${x + 1} ${y + 1}h6v6h-6z`,
  idle: (x, y) => `M${x + 1.5} ${y + 1.5}h5v5h-5z`,
  fair: (x, y) => `M${x + 4} ${y}l4 4-4 4-4-4z`,
  bad: (x, y) => `M${x + 4} ${y}l4 8h-8z`,
  gone: (x, y) => `M${x + 1} ${y + 1}l6 6m0-6l-6 6`,
};

/** The number of machines in each state that occurs. */
export function tally(machines) {
  const byState = Map.groupBy(machines, (machine) => machine.state);
  return Object.keys(TONES)
    .filter((state) => byState.has(state))
    .map((state) => [state, byState.get(state).length]);
}

/** `machines` have `serial`, `rack`, `index` and `state`. */
export function racks(machines) {
  const first = machines.reduce((least, { index }) => Math.min(least, index), Infinity);
  const places = machines.reduce((most, { index }) => Math.max(most, index - first + 1), 0);
  const across = Math.max(ACROSS, Math.ceil(Math.sqrt(places)));
  const box = `0 0 ${across * PITCH - 1} ${Math.ceil(places / across) * PITCH - 1}`;
  const cell =
    (tone) =>
    ({ index }) =>
      SHAPES[tone](((index - first) % across) * PITCH, Math.floor((index - first) / across) * PITCH);
  const rack = ([rack, some]) => {
    const isChosen = place().query.rack === String(rack);
    const about = `Rack ${rack}: ${tally(some)
      .map(([state, count]) => `${count} ${state}`)
      .join(", ")}`;
    // The cell of a machine in trouble opens that machine.
    const onclick = (event) => {
      const { left, top, width } = event.currentTarget.getBoundingClientRect();
      const [x, y] = [event.clientX - left, event.clientY - top].map((offset) => Math.floor((offset * across) / width));
      const machine = some.find(({ index }) => index - first === y * across + x);
      if (!["bad", "gone"].includes(TONES[machine?.state])) return;
      event.preventDefault();
      go(to(`machine/${machine.serial}`));
    };
    const byTone = [...Map.groupBy(some, ({ state }) => TONES[state] ?? "idle")];
    return h(
      "a.rack",
      {
        key: rack,
        href: here({ rack: isChosen ? null : rack, cursor: null, row: null }),
        title: about,
        "aria-label": about,
        "aria-current": isChosen && "true",
      },
      rack,
      h(
        "svg",
        { viewBox: box, "aria-hidden": "true", onclick },
        byTone.map(([tone, alike]) => h(`path.${tone}`, { d: alike.map(cell(tone)).join("") })),
      ),
    );
  };
  const all = [...Map.groupBy(machines, (machine) => machine.rack)].sort(([a], [b]) => a - b);
  return paged("racks", all, (some) => h("div.racks", { class: all.length <= 24 && "few" }, some.map(rack)), RACKS);
}
