// One machine: its state, why it is so, and its power.

import { optional, path, read, send, write } from "../core/api.js";
import { h } from "../core/dom.js";
import { past, to } from "../core/place.js";
import { mayWrite } from "../core/session.js";
import { linesOf } from "../core/words.js";
import { reviewManifest } from "../parts/changes.js";
import { ask } from "../parts/dialog.js";
import { readWhy, revertButton, why } from "../parts/events.js";
import { TONES } from "../parts/racks.js";
import { button, columns, facts, heading, name, quiet, section, state, table, when } from "../parts/widgets.js";
import { absent } from "./timeline.js";

/** The states that people choose, by the state that a machine is in. */
const NEXT = {
  uninitialized: ["healthy"],
  healthy: ["unhealthy", "unreachable", "updating"],
  unhealthy: ["healthy", "unreachable", "updating"],
  unreachable: ["healthy", "unhealthy", "updating"],
  updating: ["uninitialized"],
  retiring: ["retired"],
  retired: ["uninitialized"],
};

export const machine = {
  section: "machines",
  title: ({ name }) => name,
  topic: () => ({ area: ["machines", "progress", "power", "reboots"] }),

  async load({ name }) {
    const machine = await optional(read(path`machines/${name}`));
    const serial = machine?.serial ?? name;
    const [power, story] = await Promise.all([
      machine?.bmc && read(path`machines/${serial}/power`, { optional: true }),
      readWhy(`machine/${serial}`),
    ]);
    return { machine, power, story };
  },

  view({ machine, power, story }, at) {
    if (!machine) return absent(at, story);
    const { serial, status } = machine;
    const condition = [
      state(machine.state, TONES[machine.state]),
      quiet("since ", when(status.since), status.reason && [": ", name(status.reason)]),
    ];
    const side = [section("Details", place(machine)), machine.bmc && controller(machine, power), notes(machine)];
    return [
      heading(name(serial), condition, mayWrite("machine", serial) && actions(machine), revertButton("machine", serial)),
      columns(why(`machine/${serial}`, story), side),
    ];
  },
};

const lines = (values) => values.map((value) => h("div", value));
const labelLines = (labels) => Object.entries(labels).map(([key, value]) => `${key}=${value}`);

function place(machine) {
  const { progress } = machine;
  return facts({
    Name: machine.name,
    Rack: [h("a", { href: to("machines", { rack: machine.rack }) }, machine.rack), `, index ${machine.index}`],
    Role: machine.role,
    Addresses: lines((machine.assigned ?? machine.addresses).map(({ ip, mask_bits }) => `${ip}/${mask_bits}`)),
    "MAC addresses": lines(machine.macs),
    "Switch port": machine.switch_port,
    Labels: lines(labelLines(machine.labels)),
    "Last boot": progress && [
      state(progress.text || progress.stage, { ready: "well", failed: "bad" }[progress.stage] ?? "fair"),
      " ",
      when(progress.at),
    ],
    Registered: when(machine.registered_at),
  });
}

const notes = ({ notes = {} }) => Object.keys(notes).length > 0 && section("Notes", facts(notes));

function controller({ serial, bmc }, power) {
  const order =
    power?.state &&
    power.state !== "done" &&
    state(`${power.action}: ${power.failure ?? power.state}`, power.failure ? "bad" : "fair");
  const known = facts({
    Type: bmc.kind,
    Address: bmc.address,
    Power: power?.on != null && [power.on ? "on" : "off", quiet(" at ", when(power.seen_at))],
    "Power action": order,
  });
  return section("BMC", known, !past() && button("Hardware", () => hardware(serial), { class: "plain" }));
}

/** Controllers are slow, so they are only asked on demand. */
function hardware(serial) {
  async function review() {
    const { identity, firmware, sensors } = await send("GET", path`machines/${serial}/hardware`);
    const named = Object.fromEntries([...identity, ...firmware].map(({ name, value }) => [name, value]));
    return {
      view: [
        facts(named),
        table(sensors, { Sensor: (one) => one.name, Reading: (one) => one.reading, Health: (one) => one.health }, "No sensors."),
      ],
    };
  }
  ask({ title: `Hardware: ${serial}`, about: "Live data from the BMC.", review });
}

function actions(machine) {
  const { serial, modified: expect } = machine;
  const route = path`machines/${serial}`;
  const reason = { label: "Reason", optional: true };
  const act = (text, form) => button(text, () => ask({ title: `${text}: ${serial}`, verb: text, ...form }));
  const power = {
    label: "Action",
    options: { cycle: "Reboot", on: "Power on", shutdown: "Shut down", off: "Force power off" },
  };
  const boot = {
    label: "Boot from",
    optional: true,
    options: { "": "Default boot order", pxe: "Network", disk: "Disk", setup: "Firmware setup" },
  };
  return [
    machine.bmc &&
      act("Power", {
        fields: { action: power, boot, reason },
        verb: "Confirm",
        danger: true,
        apply: (order) => write("POST", `${route}/power`, { ...order, boot: order.boot || undefined }),
      }),
    act("Set state", {
      fields: { state: { label: `New state (currently ${machine.state})`, options: NEXT[machine.state] }, reason },
      apply: (change) => write("POST", `${route}/state`, change, { expect }),
    }),
    act("Edit", edit(machine)),
    !machine.state.startsWith("retir") &&
      act("Retire", {
        about: "Takes the machine out of service and powers it off.",
        fields: { reason },
        danger: true,
        apply: (body) => write("POST", `${route}/retire`, body, { expect }),
      }),
    machine.state === "retired" &&
      act("Delete", {
        about: "Deletes the machine and frees its rack position and addresses.",
        danger: true,
        apply: () => write("DELETE", route, undefined, { expect }),
      }),
  ];
}

/** Sends only what was edited; everything else stays as it is at the time of the review. */
function edit({ serial, role, labels, name }) {
  return {
    fields: {
      role: { label: "Role", value: role },
      name: { label: "Host name", value: name, optional: !name },
      labels: {
        label: "Labels",
        type: "text area",
        value: labelLines(labels).join("\n"),
        optional: true,
        hint: "One per line, such as `zone=east`",
      },
    },
    verb: "Apply",
    async review(values) {
      const pairs = linesOf(values.labels)
        .map((line) => line.split(/\s*=\s*(.*)/, 2))
        .map(([key, value = ""]) => [key, value]);
      const typed = new Map(pairs);
      const current = await send("GET", path`machines/${serial}`);
      const merged = new Map(Object.entries(current.labels));
      for (const key of Object.keys(labels)) if (!typed.has(key)) merged.delete(key);
      for (const [key, value] of typed) if (value !== labels[key]) merged.set(key, value);
      const { rack, index, macs, bmc } = current;
      const declared = {
        ...{ kind: "machine", serial, rack, index, macs },
        bmc: bmc ? { kind: bmc.kind, address: bmc.planned ? undefined : bmc.address } : undefined,
        role: values.role === role ? current.role : values.role,
        name: values.name === (name ?? "") ? undefined : values.name,
        labels: Object.fromEntries(merged),
      };
      return reviewManifest([declared], { readAt: current.revision });
    },
  };
}
