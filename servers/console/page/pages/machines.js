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
        empty(query.selector ? "No machine fits the selector." : "No machine is registered. Drop an inventory onto this page."),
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
      h("a", { href: here({ view: isListed ? null : "list", rack: null, cursor: null }) }, isListed ? "all racks" : "as a list");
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
    serial: (machine) => link("machine", machine.serial),
    "name?": (machine) => machine.name,
    state: (machine) => state(machine.state, TONES[machine.state]),
    "rack#": !isOfOneRack && ((machine) => machine.rack),
    "index#?": (machine) => machine.index,
    "role?": (machine) => machine.role,
    "address?": (machine) => machine.addresses[0]?.ip,
    "reason?": (machine) => machine.status.reason,
  });
}

function reboots(rounds) {
  const act = (round, verb) =>
    rowButton(verb, `round ${round}`, () =>
      ask({ title: `Round ${round} of reboots`, verb, apply: () => write("POST", path`reboots/${round}/${verb.toLowerCase()}`) }),
    );
  const list = table(rounds, {
    round: (one) => one.round,
    state: (one) => state(one.paused ? `paused: ${one.paused}` : one.state, one.paused ? "bad" : "fair"),
    "done#": (one) => one.done,
    "failed#?": (one) => one.failed,
    "waiting#": (one) => one.waiting,
    "by?": (one) => name(one.by),
    actions:
      mayWrite("machine") && ((one) => [act(one.round, one.state === "paused" ? "Resume" : "Pause"), act(one.round, "Cancel")]),
  });
  return section("Reboots", list);
}

function unknown(discovered) {
  const list = table(discovered, {
    "hardware address": (one) => one.mac,
    serial: (one) => name(one.serial),
    "since?": (one) => when(one.since),
  });
  return section("Asked to boot, and not registered", list);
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
    about: "Their controllers switch them off and on, a few at a time.",
    fields: {
      at_once: { label: "At a time", type: "number", min: 1, value: 1 },
      failures_max: { label: "Failures before the round is paused", type: "number", min: 0, value: 0 },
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
    about: "They go out of service, and are switched off.",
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
