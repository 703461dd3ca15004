// What an empty site offers: a button and a command for each first step.

import { h } from "../core/dom.js";
import { to } from "../core/place.js";
import { mayWrite } from "../core/session.js";
import { create as createApp } from "../pages/apps.js";
import { scheduleBackups } from "../pages/backups.js";
import { createZone } from "../pages/names.js";
import { reviewSettings } from "../pages/settings.js";
import { copyableCode } from "./copy.js";
import { ask } from "./dialog.js";
import { importInventory } from "./inventory.js";
import { button, section } from "./widgets.js";

const MEMBERS_GUIDE = "guides/members.md";

function enableServices() {
  ask({
    title: "Enable DNS, DHCP and TFTP",
    about: "Every server starts to listen on these ports. Check first that the network has no other DHCP server.",
    verb: "Enable",
    done: "Settings saved",
    review: () => reviewSettings({ "dns.port": 53, "dhcp.port": 67, "tftp.port": 69 }),
  });
}

/**
 * For each of the server's steps that the console can do: a part of its command, what it writes, and its button.
 * @type {[command: string, kind: string, title: string, open: () => void][]}
 */
const BUTTONS = [
  ["onward deploy", "app", "New app", createApp],
  ["machine import", "machine", "Import machines", () => importInventory()],
  ["zone import", "zone", "New zone", createZone],
  ["backup.directory", "settings", "Schedule backups", () => scheduleBackups()],
  ["dns.port", "settings", "Enable services", enableServices],
];

/** @param {Schemas["FirstStep"]} step */
function card({ about, command }) {
  const [, kind, title, open] = BUTTONS.find(([part]) => command.includes(part)) ?? [];
  const guide = !open && h("a", { href: `manual/${MEMBERS_GUIDE}`, target: "_blank" }, "Read the guide");
  return h("li", h("h3", about), h("p", copyableCode(command)), open && mayWrite(kind) && button(title, open), guide);
}

/**
 * @param {Schemas["FirstStep"][]} steps
 * @returns {View}
 */
export function firstSteps(steps) {
  const notify = h(
    "li",
    h("h3", "get notified of alarms"),
    h("p", "By email, Slack, a webhook or Alertmanager"),
    h("a.button", { href: to("notifications") }, "Set up notifications"),
  );
  return section("This site is empty. To get started:", h("ol.steps", steps.toReversed().map(card), notify));
}
