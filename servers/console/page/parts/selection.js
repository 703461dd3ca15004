// Selecting machines, and acting on all of the selected ones.

import { h } from "../core/dom.js";
import { change, list } from "../core/endpoints.js";
import { requestRedraw } from "../core/page.js";
import { count, number } from "../core/words.js";
import { NEXT } from "../pages/machine.js";
import { ask } from "./dialog.js";
import { button, name, notice, quiet } from "./widgets.js";

const NAMED_MAX = 30;

/** @type {Set<string>} */
const selected = new Set();

/**
 * @param {string[]} serials
 * @param {boolean} isSelected
 */
function select(serials, isSelected) {
  for (const serial of serials) selected[isSelected ? "add" : "delete"](serial);
  requestRedraw();
}

/**
 * @param {{ serial: string }} machine
 * @returns {Tree}
 */
export function checkbox({ serial }) {
  /** @param {{ target: HTMLInputElement }} event */
  const onchange = ({ target }) => select([serial], target.checked);
  return h("input", { key: serial, type: "checkbox", "aria-label": `Select ${serial}`, checked: selected.has(serial), onchange });
}

/**
 * The buttons for a list. A machine that leaves the list is deselected, so that no action affects one unseen.
 * @param {{ serial: string }[]} machines
 * @returns {View}
 */
export function selectionBar(machines) {
  const listed = new Set(machines.map(({ serial }) => serial));
  for (const serial of selected) if (!listed.has(serial)) selected.delete(serial);
  // A click can come before the redraw, so the buttons read the selection themselves.
  return [
    selected.size > 0 && [
      h("strong", `${number(selected.size)} selected`),
      button("Reboot", () => reboot([...selected])),
      button("Set state", () => setState([...selected])),
      button("Retire", () => retire([...selected])),
      button("Clear", () => select([...selected], false), { class: "plain" }),
    ],
    selected.size < listed.size &&
      button(`Select all ${number(listed.size)}`, () => select([...listed], true), { class: "plain" }),
  ];
}

/**
 * Reviews an action on the machines as they are now. Retiring and retired machines are skipped.
 * @param {string[]} serials
 * @param {boolean} isDestructive
 * @param {(machines: { serial: string, state: string, modified: number }[]) => Promise<unknown>} act
 * @param {string} [next] The state that they enter.
 * @returns {Promise<Review>}
 */
async function review(serials, isDestructive, act, next) {
  const wanted = new Set(serials);
  const all = await list("/v1/machines", { show: "serial,state,modified" });
  const machines = all.filter(({ serial, state }) => wanted.has(serial) && !state.startsWith("retir"));
  const names = machines.slice(0, NAMED_MAX).map(({ serial }, index) => [index > 0 && ", ", name(serial)]);
  const skipped = serials.length - machines.length;
  const allowed = /** @type {Record<string, string[]>} */ (NEXT);
  const stuck = next && machines.find(({ state }) => state !== next && !allowed[state]?.includes(next));
  if (stuck) throw new Error(`${stuck.serial} is ${stuck.state}, and can become only ${allowed[stuck.state]?.join(", ")}.`);
  const states = [...new Set(machines.map(({ state }) => state))];
  async function apply() {
    await act(machines);
    select(serials, false);
  }
  return {
    view: [
      h("p", h("strong", count(machines.length, "machine")), " ", quiet(names, machines.length > NAMED_MAX && ", …")),
      next && h("p", `${states.join(", ")} → ${next}`),
      skipped > 0 && notice("fair", `Skipped because they are retiring, retired or deleted: ${number(skipped)}`),
    ],
    apply: machines.length > 0 && apply,
    confirm: isDestructive && machines.length > 1 && String(machines.length),
  };
}

/** @param {string[]} serials */
function reboot(serials) {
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
    done: "Rolling reboot started",
    review: (round) =>
      review(serials, true, (machines) =>
        change("post", "/v1/reboots", {}, { ...round, serials: machines.map(({ serial }) => serial) }),
      ),
  });
}

/** @param {string[]} serials */
function setState(serials) {
  ask({
    title: "Set the state of machines",
    about: "If one of the machines cannot enter this state, none of them is changed.",
    fields: {
      state: { label: "New state", options: ["healthy", "unhealthy", "unreachable", "updating"] },
      reason: { label: "Reason", optional: true },
    },
    verb: "Set state",
    done: ({ state }) => `The machines are ${state}`,
    review: ({ state, reason }) =>
      review(
        serials,
        state !== "healthy",
        async (machines) => {
          const commands = machines
            .filter((machine) => machine.state !== state)
            .map(({ serial, modified }) => ({ machine_set_state: { serial, state, reason, expect_revision: modified } }));
          if (commands.length) await change("post", "/v1/batch", {}, { commands });
        },
        state,
      ),
  });
}

/** @param {string[]} serials */
function retire(serials) {
  ask({
    title: "Retire machines",
    about:
      "Takes the machines out of service, and powers off those with a BMC. They stay `retiring` until you set them to `retired`.",
    fields: { reason: { label: "Reason" } },
    verb: "Retire",
    danger: true,
    done: "The machines are retiring",
    review: ({ reason }) =>
      review(serials, true, (machines) => {
        const commands = machines.map(({ serial, modified }) => ({
          machine_retire: { serial, reason, expect_revision: modified },
        }));
        return change("post", "/v1/batch", {}, { commands });
      }),
  });
}
