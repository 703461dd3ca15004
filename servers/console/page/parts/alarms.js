// Alarms as links to their objects, with their fixes. The server decides all of that.

import { h } from "../core/dom.js";
import { change, get } from "../core/endpoints.js";
import { past, to } from "../core/place.js";
import { mayWrite } from "../core/session.js";
import { copyButton } from "./copy.js";
import { ask } from "./dialog.js";
import { button, prose, quiet, state, when } from "./widgets.js";

const HOUR_MS = 3_600_000;
const DURATIONS = [1, 4, 24, 168, 720].map((hours) => [hours, hours < 24 ? `${hours} h` : `${hours / 24} d`]);

/** The alarms that are not silenced, for the menu and the tab's title. */
export const badge = { count: 0, isCritical: false };

/**
 * @param {number} limit
 * @param {string} [target] A topic or an object.
 */
export async function readAlarms(limit, target) {
  const alarms = await get("/v1/alarms", { limit, target });
  if (!target && !past()) Object.assign(badge, { count: alarms.total - alarms.silenced, isCritical: alarms.critical > 0 });
  return alarms;
}

/**
 * The first alarms of a topic or an object, for its page.
 * @param {string} target
 */
export const alarmsOf = async (target) => (await readAlarms(10, target)).items;

/** @param {string} target */
export function maySilence(target) {
  const app = target.match(/^app\/([^*]+)$/)?.[1];
  return app ? mayWrite("app", app) : mayWrite("cluster");
}

/** @param {string} [target] */
export function silence(target) {
  ask({
    title: "Silence notifications",
    about: "Matching alarms stay visible, but no notifications are sent for them.",
    fields: {
      target: {
        label: "Target",
        value: target,
        hint: "An object such as `app/shop`, a prefix such as `machine/S1*`, a topic such as `machines`, or `*` for everything",
      },
      hours: { label: "Duration", options: DURATIONS, value: "4" },
      reason: { label: "Reason", optional: true },
    },
    verb: "Silence",
    done: (values) => `Silenced ${values.target}`,
    apply: ({ target, hours, reason }) =>
      change("put", "/v1/silences/{target}", { target }, { duration_ms: hours * HOUR_MS, reason }),
  });
}

/** @param {string} page The page that offers a fix. */
function mayFix(page) {
  const [kind, name] = page.split(/\/(.*)/s);
  if (["app", "machine", "storage"].includes(kind)) return mayWrite(kind, name);
  return mayWrite({ setting: "settings", backups: "settings", access: "token" }[kind] ?? "cluster");
}

/** @param {Schemas["ActiveAlarm"]} alarm */
const manualLink = ({ manual }) => ({ href: `manual/${manual}`, target: "_blank" });

/** @param {Schemas["ActiveAlarm"]} alarm */
function fixLink(alarm) {
  const { action, page } = alarm.fix;
  const isOffered = page && !past() && mayFix(page);
  const title = isOffered ? alarm.fix.title : "How to fix";
  const target = isOffered ? { href: to(page, { do: action }) } : manualLink(alarm);
  return h("a.button", { ...target, "aria-label": `${title}: ${alarm.silence_target.replace(/^\w+\//, "")}` }, title);
}

/** @param {Schemas["ActiveAlarm"]} alarm */
function row(alarm) {
  const { silence: silenced, silence_target: target } = alarm;
  const tone = silenced ? "idle" : alarm.severity === "critical" ? "bad" : "fair";
  // The link replaces the advice to look with the CLI.
  const text = alarm.text.replace(/([:;] see| \(see) `onward [^`]*`\)?$/, "");
  const command = text === alarm.text && alarm.command;
  const [, problem, details] = text.match(/^((?:node \d+: |agent \d+: )*(?:[^`]|`[^`]*`)+?)([:;] .*)$/s) ?? [text, text, ""];
  return h(
    "li",
    { key: alarm.id, class: tone },
    state(silenced ? "silenced" : alarm.severity, tone),
    h(
      "span.what",
      h("a", { href: to(alarm.page) }, prose(problem)),
      prose(details),
      command && copyButton(command),
      silenced && quiet(" Silence ends ", when(silenced.until), silenced.reason && `: ${silenced.reason}`),
    ),
    when(alarm.since),
    h(
      "span.actions",
      fixLink(alarm),
      !silenced &&
        maySilence(target) &&
        button("Silence", () => silence(target), { class: "plain", "aria-label": `Silence ${target}` }),
      h("a", manualLink(alarm), "Help"),
    ),
  );
}

/**
 * @param {Schemas["ActiveAlarm"][]} alarms
 * @returns {View}
 */
export const alarmList = (alarms) => alarms.length > 0 && h("ul.alarms", alarms.map(row));
