// @ts-nocheck
// An inventory that was chosen, or dropped onto the page: the node reads it as `onward machine import` does.

import { send } from "../core/api.js";
import { h } from "../core/dom.js";
import { mayWrite, session } from "../core/session.js";
import { count } from "../core/words.js";
import { planView, reviewManifest } from "./changes.js";
import { ask } from "./dialog.js";
import { name, notice, prose, ROWS, table } from "./widgets.js";

export function importInventory(dropped) {
  const file = {
    label: "File",
    type: "file",
    hint: "A CSV file, or data from NetBox, ISC DHCP, Kea, dnsmasq, sabakan, MAAS or Ironic",
  };
  ask({
    title: dropped ? `Import ${dropped.name}` : "Import inventory",
    about: "Registers new machines from the file and updates existing ones.",
    fields: {
      ...(!dropped && { file }),
      role: { label: "Role", optional: true, hint: "Default if the file does not specify one" },
      rack: { label: "Rack", type: "number", min: 0, optional: true, hint: "Default if the file does not specify one" },
      bmc_kind: { label: "BMC type", optional: true, hint: "For example, `redfish` or `ipmi`" },
      encoding: {
        label: "Encoding",
        optional: true,
        hint: "Only if the file is not UTF-8 or UTF-16. For example, `windows-1252`",
      },
    },
    verb: "Import",
    done: "Inventory imported",
    async review({ file = dropped, ...defaults }) {
      const {
        machines,
        networks = [],
        warnings,
      } = await send("POST", "inventories", { body: file, query: { name: file.name, ...defaults } });
      const { placements } = await send("POST", "placements", { body: { machines, networks, update: true } });
      const { plan, apply } = await reviewManifest([
        ...networks.map((network) => ({ kind: "network", ...network })),
        ...machines.map((machine) => ({ kind: "machine", ...machine })),
      ]);
      const declared = new Map(machines.map((machine) => [machine.serial, machine]));
      const placed = table(placements.slice(0, ROWS), {
        Serial: (one) => name(one.serial),
        Name: (one) => declared.get(one.serial)?.name,
        "Role?": (one) => declared.get(one.serial)?.role,
        "Rack#": (one) => one.rack,
        "Index#": (one) => one.index,
        Address: (one) => one.addresses[0]?.ip,
      });
      const rest = placements.length > ROWS && h("p.quiet", `and ${count(placements.length - ROWS, "more machine")}`);
      const left = warnings.slice(0, 10).map((warning) => notice("fair", prose(warning)));
      return { view: [left, placed, rest, planView(plan, { listed: ["update"] })], apply };
    },
  });
}

const takes = (event) =>
  event.dataTransfer.types.includes("Files") && session.who && mayWrite("machine") && !document.querySelector("dialog");

addEventListener("dragover", (event) => takes(event) && event.preventDefault());
addEventListener("drop", (event) => {
  if (!takes(event)) return;
  event.preventDefault();
  importInventory(event.dataTransfer.files[0]);
});
