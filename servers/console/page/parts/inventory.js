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
    hint: "A table, or what NetBox, ISC DHCP, Kea, dnsmasq, sabakan, MAAS or Ironic know",
  };
  ask({
    title: dropped ? `Import ${dropped.name}` : "Import an inventory",
    about: "Registers the machines of a file, and changes those that are registered already.",
    fields: {
      ...(!dropped && { file }),
      role: { label: "Role", optional: true, hint: "Of machines that have none in the file" },
      rack: { label: "Rack", type: "number", min: 0, optional: true, hint: "Of machines that have none in the file" },
      bmc_kind: { label: "Kind of controller", optional: true, hint: "As `redfish` or `ipmi`" },
      encoding: { label: "Encoding", optional: true, hint: "If neither UTF-8 nor UTF-16, as `windows-1252`" },
    },
    verb: "Import",
    async review({ file = dropped, ...defaults }) {
      const { machines, warnings } = await send("POST", "inventories", { body: file, query: { name: file.name, ...defaults } });
      const { placements } = await send("POST", "placements", { body: { machines, update: true } });
      const { plan, apply } = await reviewManifest(machines.map((machine) => ({ kind: "machine", ...machine })));
      const declared = new Map(machines.map((machine) => [machine.serial, machine]));
      const placed = table(placements.slice(0, ROWS), {
        serial: (one) => name(one.serial),
        name: (one) => declared.get(one.serial)?.name,
        "role?": (one) => declared.get(one.serial)?.role,
        "rack#": (one) => one.rack,
        "index#": (one) => one.index,
        address: (one) => one.addresses[0]?.ip,
      });
      const rest = placements.length > ROWS && h("p.quiet", `and ${count(placements.length - ROWS, "machine")} more`);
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
