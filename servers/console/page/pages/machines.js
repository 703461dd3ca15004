// Machines by rack and as a list, and what can be done to many at once.

import { path, read, readAll, write } from "../core/api.js";
import { h } from "../core/dom.js";
import { here } from "../core/place.js";
import { mayRead, mayWrite } from "../core/session.js";
import { count, number } from "../core/words.js";
import { ask } from "../parts/dialog.js";
import { AREAS } from "../parts/events.js";
import { importInventory } from "../parts/inventory.js";
import { racks, tally, TONES } from "../parts/racks.js";
import {
  button,
  empty,
  filter,
  heading,
  link,
  name,
  notice,
  paged,
  pager,
  prose,
  quiet,
  rowButton,
  section,
  state,
  table,
  when,
} from "../parts/widgets.js";

/** With the racks above them, more rows would make the page slow. */
const ROWS = 40;
/** Above so many racks, the list has the page to itself. */
const RACKS_BESIDE_LIST = 48;

const selection = ({ selector, rack }) => [selector, rack && `rack=${rack}`].filter(Boolean).join(",");

export const machines = {
  section: "machines",
  title: () => "Machines",
  topic: () => ({ area: AREAS.machines.filter((area) => area !== "leases") }),

  async load({ query }) {
    const [all, list, rounds, discovered] = await Promise.all([
      readAll("machines", { selector: query.selector, show: "rack,index,state" }),
      query.rack
        ? readAll("machines", { selector: selection(query) })
        : read("machines", { selector: query.selector, cursor: query.cursor, limit: ROWS }),
      mayRead("machine", "") && read("reboots", { limit: 5 }),
      mayRead("machine", "") && read("discovered-machines", { limit: 10 }),
    ]).catch((problem) => (problem.code === "query_invalid" ? [problem] : Promise.reject(problem)));
    if (all instanceof Error) return { mistake: all.message };
    return {
      all,
      list,
      rounds: (rounds?.items ?? []).filter(({ state }) => ["running", "paused"].includes(state)),
      discovered: discovered?.items ?? [],
    };
  },

  view({ all = [], list, rounds, discovered, mistake }, { query }) {
    const chosen = query.rack ? all.filter(({ rack }) => String(rack) === query.rack) : all;
    const states = tally(all).map(([name, amount]) =>
      h(
        "a",
        { href: here({ selector: `state=${name}`, cursor: null, racks: null }) },
        state(`${number(amount)} ${name}`, TONES[name]),
      ),
    );
    const head = heading(
      "Machines",
      states,
      filter("selector", "Selector", "role=worker,zone in (a, b)"),
      mayWrite("machine") && button("Import", () => importInventory()),
    );
    if (mistake) return [head, notice("bad", prose(mistake))];
    const under = [rounds.length > 0 && reboots(rounds), discovered.length > 0 && unknown(discovered)];
    if (!all.length) {
      return [
        head,
        empty(
          query.selector ? "No machines match the selector." : "No machines yet. Drop an inventory file here to import them.",
        ),
        under,
      ];
    }
    const isLarge = new Set(all.map(({ rack }) => rack)).size > RACKS_BESIDE_LIST;
    const isListed = !isLarge || query.rack || query.view;
    const many = mayWrite("machine") && [
      button(`Reboot ${number(chosen.length)}`, () => reboot(selection(query))),
      selection(query) && button(`Retire ${number(chosen.length)}`, () => retire(selection(query))),
    ];
    const other =
      isLarge &&
      h("a", { href: here({ view: isListed ? null : "list", rack: null, cursor: null }) }, isListed ? "All racks" : "List view");
    return [
      head,
      under,
      (!isLarge || !isListed) && section("Racks", racks(all), other),
      isListed &&
        section(
          query.rack ? `Rack ${query.rack}` : "List",
          query.rack
            ? paged(
                "row",
                list.toSorted((a, b) => a.index - b.index),
                (some) => rows(some, true),
                ROWS,
              )
            : [rows(list.items), pager(list.next)],
          other,
          many,
        ),
    ];
  },
};

function rows(items, isOfOneRack) {
  return table(items, {
    Serial: (machine) => link("machine", machine.serial),
    "Name?": (machine) => machine.name,
    State: (machine) => state(machine.state, TONES[machine.state]),
    "Rack#": !isOfOneRack && ((machine) => machine.rack),
    "Index#?": (machine) => machine.index,
    "Role?": (machine) => machine.role,
    "Address?": (machine) => (machine.assigned ?? machine.addresses)[0]?.ip,
    "Reason?": (machine) => machine.status.reason,
  });
}

function reboots(rounds) {
  const act = (round, verb) =>
    rowButton(verb, `round ${round}`, () =>
      ask({ title: `Rolling reboot ${round}`, verb, apply: () => write("POST", path`reboots/${round}/${verb.toLowerCase()}`) }),
    );
  const list = table(rounds, {
    Round: (one) => one.round,
    State: (one) => state(one.paused ? `paused: ${one.paused}` : one.state, one.paused ? "bad" : "fair"),
    "Done#": (one) => one.done,
    "Failed#?": (one) => one.failed,
    "Waiting#": (one) => one.waiting,
    "Started by?": (one) => name(one.by),
    actions:
      mayWrite("machine") && ((one) => [act(one.round, one.state === "paused" ? "Resume" : "Pause"), act(one.round, "Cancel")]),
  });
  return section("Reboots", list);
}

function unknown(discovered) {
  const list = table(discovered, {
    "MAC address": (one) => one.mac,
    Serial: (one) => name(one.serial),
    "First seen?": (one) => when(one.since),
  });
  return section("Unregistered machines that tried to boot", list);
}

/** The machines that an action is for, as they are now, and what is said of them before it. */
async function affected(selector) {
  const all = await readAll("machines", { selector, show: "serial,state,modified" });
  const chosen = all.filter(({ state }) => !["retiring", "retired"].includes(state));
  const some = chosen.slice(0, 30).map(({ serial }, index) => [index > 0 && ", ", name(serial)]);
  return [chosen, h("p", h("strong", count(chosen.length, "machine")), " ", quiet(some, chosen.length > 30 && ", …"))];
}

function reboot(selector) {
  ask({
    title: "Reboot machines",
    about: "Power-cycles the machines through their BMCs, a few at a time.",
    fields: {
      at_once: { label: "Concurrent reboots", type: "number", min: 1, value: 1 },
      failures_max: { label: "Failures allowed before pausing", type: "number", min: 0, value: 0 },
      reason: { label: "Reason", optional: true },
    },
    verb: "Reboot",
    danger: true,
    async review(round) {
      const [chosen, view] = await affected(selector);
      const apply = () => write("POST", "reboots", { ...round, serials: chosen.map(({ serial }) => serial) });
      return { view: [view, h("p", `${number(round.at_once)} at a time.`)], apply: chosen.length > 0 && apply };
    },
  });
}

function retire(selector) {
  ask({
    title: "Retire machines",
    about: "Takes the machines out of service and powers them off.",
    fields: { reason: { label: "Reason" } },
    verb: "Retire",
    danger: true,
    async review({ reason }) {
      const [chosen, view] = await affected(selector);
      const commands = chosen.map(({ serial, modified }) => ({ machine_retire: { serial, reason, expect_revision: modified } }));
      return { view, apply: chosen.length > 0 && (() => write("POST", "batch", { commands })) };
    },
  });
}
