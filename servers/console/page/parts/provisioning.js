// The task and the inspected hardware of a machine, and the dialogs that register, install, rescue and wipe it.

import { h } from "../core/dom.js";
import { call, change } from "../core/endpoints.js";
import { mayWrite } from "../core/session.js";
import { actor, linesOf } from "../core/words.js";
import { ask } from "./dialog.js";
import { button, facts, section, state, table, when } from "./widgets.js";

/** @typedef {Schemas["MachineTask"]} Task */

const TITLES = { inspect: "Inspect", install: "Install", reinstall: "Reinstall", rescue: "Rescue", wipe: "Wipe" };
const ENDED = ["done", "failed", "canceled"];

/** @param {number} bytes */
const gigabytes = (bytes) => `${(bytes / 1e9).toFixed(1)} GB`;

/** @param {Schemas["InspectedHardware"]} hardware */
export const summary = ({ cpus, memory_bytes, disks }) =>
  `CPUs: ${cpus}, memory: ${gigabytes(memory_bytes)}, disks: ${disks.length}`;

/** @param {Schemas["InspectedDisk"][]} disks */
function diskTable(disks) {
  /** @type {Record<string, (disk: Schemas["InspectedDisk"]) => string>} */
  const cells = {
    Disk: (disk) => disk.id,
    Model: (disk) => `${disk.model} (${disk.external ? "external " : ""}${disk.kind})`,
    Size: (disk) => gigabytes(disk.bytes),
    Content: (disk) => disk.content.map((signature) => signature.split(" ")[0]).join(", ") || "blank",
  };
  return table(disks, cells, "No disks.");
}

/** @param {Task} task */
function effect({ kind, image, disks }) {
  if (!image) return h("p", "The machine boots your wipe template, which decides what to erase.");
  if (kind === "reinstall") return h("p", "The system volume is erased. App data, /home and /srv are kept.");
  if (disks.length === 0) return h("p", "The machine restarts into the service image.");
  return [h("p", "Everything on these disks is erased:"), diskTable(disks)];
}

/**
 * @param {string} serial
 * @param {keyof typeof TITLES} kind
 */
function request(serial, kind) {
  const layout = {
    disks: { label: "Disks", type: "text area", optional: true, hint: "One hint per line, such as a serial or `type=ssd`" },
    mirror: { label: "Mirror on two disks", options: ["no", "yes"] },
    encrypt: { label: "Encrypt", options: ["no", "yes"] },
    overwrite: { label: "Erase disks that have data", options: ["no", "yes"] },
  };
  const keys = { ssh_keys: { label: "SSH public keys", type: "text area", optional: true } };
  ask({
    title: `${TITLES[kind]}: ${serial}`,
    fields: {
      ...(kind === "install" && layout),
      ...(!["inspect", "wipe"].includes(kind) && keys),
      reason: { label: "Reason", optional: true },
    },
    verb: TITLES[kind],
    danger: true,
    done: `The ${kind} task of ${serial} is recorded`,
    async review(values) {
      const body = {
        kind,
        disks: linesOf(values.disks ?? ""),
        mirror: values.mirror === "yes",
        encrypt: values.encrypt === "yes",
        overwrite: values.overwrite === "yes",
        ssh_keys: linesOf(values.ssh_keys ?? ""),
        reason: values.reason,
      };
      const task = await call("post", "/v1/machines/{serial}/task/plan", { serial }, body);
      if (kind === "install") body.disks = task.disks.map((disk) => disk.id);
      return {
        view: effect(task),
        confirm: ["inspect", "rescue"].includes(kind) ? undefined : serial,
        apply: () => change("post", "/v1/machines/{serial}/task", { serial }, body),
      };
    },
  });
}

/** @param {Task} task */
function controls(task) {
  const { serial } = task;
  const retry = () =>
    ask({
      title: `Retry: ${task.serial}`,
      verb: "Retry",
      danger: true,
      review: async () => ({
        view: effect(task),
        apply: () => change("post", "/v1/machines/{serial}/task/retry", { serial, task: task.id }),
      }),
    });
  const cancel = () =>
    ask({
      title: `Cancel the task of ${task.serial}`,
      about: "A running task stops before its next step. What it has erased stays erased.",
      verb: "Cancel task",
      apply: () => change("delete", "/v1/machines/{serial}/task", { serial }),
    });
  return [
    task.phase === "failed" && button("Retry", retry),
    !["done", "canceled"].includes(task.phase) && button("Cancel task", cancel),
  ];
}

/**
 * @param {string} serial
 * @param {Schemas["MachineProvisioning"]} provisioning
 */
export function provisioningSections(serial, { task, system, conflict, hardware }) {
  const isIdle = !task || ENDED.includes(task.phase);
  const kinds = /** @type {(keyof typeof TITLES)[]} */ (Object.keys(TITLES)).filter(
    (kind) => isIdle && (kind !== "reinstall" || system),
  );
  const tone = task?.phase === "failed" ? "bad" : task?.phase === "done" ? "well" : "fair";
  const log = task?.steps.map((step) => `${step.output && `${step.output}\n`}== ${step.text}`).join("\n");
  return [
    section(
      "Installation",
      [
        facts({
          System: system ?? "not installed by Onward",
          Conflict: conflict && state(conflict, "bad"),
          Task: task && [state(`${task.kind}: ${task.phase}`, tone), " ", when(task.since), " by ", actor(task.by)],
          Step: !isIdle && task.steps.at(-1)?.text,
          Failure: task?.failure,
          Erased: Object.entries(task?.erased ?? {})
            .map(([disk, method]) => `${disk} (${method})`)
            .join(", "),
        }),
        log && h("details", h("summary", "Log"), h("pre", log)),
      ],
      mayWrite("machine", serial) && [
        task && controls(task),
        kinds.map((kind) => button(TITLES[kind], () => request(serial, kind))),
      ],
    ),
    hardware && section("Inspected hardware", [h("p", `${hardware.model}. ${summary(hardware)}`), diskTable(hardware.disks)]),
  ];
}

/** @param {Schemas["Inspection"]} inspection */
export function adopt({ mac, hardware }) {
  const bmc_kind = {
    label: `BMC at ${hardware.bmc_address}`,
    optional: true,
    options: { "": "Do not use", redfish: "Redfish", ipmi: "IPMI" },
  };
  ask({
    title: `Register: ${hardware.serial ?? mac}`,
    about: summary(hardware),
    fields: {
      name: { label: "Host name", optional: true },
      rack: { label: "Rack", type: "number", min: 0, value: 1 },
      role: { label: "Role", value: "worker" },
      ...(hardware.bmc_address && { bmc_kind }),
    },
    verb: "Register",
    done: "Machine registered",
    apply: (values) =>
      change(
        "post",
        "/v1/discovered-machines/{mac}/adopt",
        { mac },
        { rack: values.rack, role: values.role, name: values.name || undefined, bmc_kind: values.bmc_kind || undefined },
      ),
  });
}
