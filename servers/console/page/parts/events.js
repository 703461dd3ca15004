// @ts-nocheck
// The journal as sentences: who did what, and why an object is as it is.

import { optional, readPresent } from "../core/api.js";
import { h } from "../core/dom.js";
import { here, past, to } from "../core/place.js";
import { mayRevert } from "../core/session.js";
import { actor, commit, number, shortened, size, words } from "../core/words.js";
import { bringBack } from "./changes.js";
import { button, empty, link, name, prose, quiet, section, when } from "./widgets.js";

/** The areas of the journal, by the part of the console that shows them. */
export const AREAS = {
  machines: [
    "machines",
    "address_plan",
    "boot_templates",
    "boots",
    "progress",
    "power",
    "reboots",
    "leases",
    "assets",
    "networks",
  ],
  apps: ["apps", "builds", "releases", "rollouts", "pushes", "certificates"],
  names: ["zones", "catalog"],
  objects: ["objects", "files"],
  keys: ["kv"],
  access: ["access", "secrets"],
  settings: ["settings", "system"],
  alarms: ["alarms"],
};

/** The areas whose reasons Onward writes, with names between backticks. */
const ONWARD_REASONS = ["apps", "rollouts"];

const NAMED = { boot_templates: "boot_template", secrets: "secret", files: "file", assets: "asset" };

/** The kind and the name of the object that an event is about, if any. */
function subject(event) {
  if (event.serial && event.area !== "zones") return ["machine", event.serial];
  const kind = ["app", "zone", "service"].find((kind) => event[kind]);
  if (kind) return [kind, event[kind]];
  if (event.area === "kv" && event.key) return ["kv", event.key];
  if (event.area === "access" && event.name) return [event.event.split("_")[0], event.name];
  return event.name && NAMED[event.area] ? [NAMED[event.area], event.name] : null;
}

const because = (reason) => (reason ? `: ${shortened(reason, 160)}` : "");
const problem = (text) => shortened(text.replace(/[:;] see `.*/s, "").replaceAll("`", ""), 160);
const pairs = (map) =>
  shortened(
    Object.entries(map)
      .map(([key, value]) => `${key}=${JSON.stringify(value).replace(/^"|"$/g, "")}`)
      .join(" "),
  );
const sets = (records, zone) =>
  records.map(({ name, type }) => `${name.replace(/\.$/, "").slice(0, -zone.length - 1) || "@"} ${type}`).join(", ");

const BACKUP_STEPS = {
  asked: "backup requested",
  made: "backup created",
  restoring: "restore started",
  loaded: "backup loaded",
  resumed: "restore finished",
  failed: "backup or restore failed",
  forgotten: "backups deleted",
  deleted: "backup deleted",
  failed_over: "failed over to a backup",
};

/** By area, or by area and event. */
const SENTENCES = {
  "machines.registered": (e) => `registered in rack ${e.rack} as ${e.role}`,
  "machines.state_changed": (e) => `${e.from} → ${e.to}${because(e.reason)}`,
  "machines.relabelled": (e) => `labels: ${pairs(e.labels) || "none"}`,
  "machines.named": (e) => (e.name ? `named ${e.name}` : "name removed"),
  "machines.interfaces_set": (e) =>
    `interfaces: ${shortened(e.interfaces.map((it) => [it.name, ...(it.addresses ?? [])].join(" ")).join(", ")) || "none"}`,
  "networks.set": (e) => `network ${e.name} set to ${e.spec.cidr}`,
  "networks.holder_changed": (e) =>
    `${e.address} ${e.node ? `${e.holding ? "is held by" : "moves to"} server ${e.node}` : "was released"}`,
  "networks.address_reported": (e) => `server ${e.node} ${e.problem ? "cannot" : "can"} serve ${e.address}${because(e.problem)}`,
  "progress.provisioning": (e) => `provisioning: ${e.change}${because(e.text)}`,
  "progress.progressed": (e) => `boot: ${e.progress.text || e.progress.stage}`,
  "power.ordered": (e) => `power ${e.action}${because(e.reason)}`,
  "kv.put": (e) => (e.value ? `set to ${shortened(e.value)}` : "set"),
  "apps.set": () => "configuration saved",
  "apps.node_offer_reported": (e) => `node ${e.node} reported its capabilities`,
  "apps.agent": (e) => `agent ${e.node} ${e.step.replace("_", " ")}${because(e.detail)}`,
  "apps.addon": (e) => `add-on ${e.addon}: ${e.step}${because(e.reason)}`,
  "apps.backups": (e) => `${BACKUP_STEPS[e.step] ?? `data: ${words(e.step)}`}${because(e.reason)}`,
  "apps.operation": (e) =>
    `${e.kind} ${e.state === "running" ? "began" : e.state} (operation ${e.operation})${because(e.reason)}`,
  "apps.site_operation": (e) =>
    `${words(e.kind)} of ${e.subject} ${e.state === "running" ? "began" : e.state} (operation ${e.operation})`,
  "apps.trash": (e) =>
    `trash entry ${e.entry}${e.addon ? ` (add-on ${e.addon})` : ""}: ${e.step}${because(e.reason && words(e.reason))}`,
  "apps.agent_invited": (e) => `join token created${e.machine ? ` for machine ${e.machine}` : ""}`,
  "apps.agent_token_ended": () => "a join token was used, revoked or has expired",
  "apps.node_pool": (e) => `node pool ${e.pool}: ${words(e.step)}${because(e.detail)}`,
  "address_plan.plan_set": () => "address plan set",
  "boot_templates.template_set": (e) => `set for ${e.selector || "all machines"}`,
  "files.put": (e) => `uploaded, ${size(e.size)}`,
  "zones.changed": (e) =>
    shortened(
      [e.records.length && `set ${sets(e.records, e.zone)}`, e.removed.length && `removed ${sets(e.removed, e.zone)}`]
        .filter(Boolean)
        .join("; "),
    ) || "changed",
  "catalog.health_changed": (e) => `${e.instance} is ${e.health}`,
  "catalog.maintenance_set": (e) => `${e.instance} ${e.on ? "entered" : "left"} maintenance`,
  "releases.created": (e) => `release ${e.release} created from ${commit(e.commit)}`,
  "rollouts.queued": (e) => `rollout ${e.rollout} queued: ${e.what.kind}`,
  "rollouts.ready": (e) => `rollout ${e.rollout}: replica ${e.instance} is ready`,
  "rollouts.failed": (e) => `rollout ${e.rollout} failed${e.next_attempt_at ? " and will be retried" : ""}${because(e.reason)}`,
  "pushes.stored": () => "pushed objects stored",
  "pushes.noted": () => "branches checked for new commits",
  "pushes.moved": (e) =>
    `${e.ref.replace("refs/heads/", "branch ")} ${e.commit ? `pushed, commit ${commit(e.commit)}` : "deleted"}`,
  "reboots.began": (e) => `reboot started (round ${e.round})`,
  "reboots.ended": (e) => `reboot ${e.failure ? "failed" : "finished"} (round ${e.round})${because(e.failure)}`,
  "settings.changed": (e) => `settings: ${pairs(e.set)}`,
  "settings.reported": (e) => `node ${e.node} reported its settings`,
  "access.token_created": (e) => `created with roles: ${e.roles.join(", ")}`,
  "access.token_revoked": () => "revoked",
  "access.keys_renewed": () => "the cluster's keys were rotated, which ended all invitations",
  "access.visitors_signed_out": () => "all sign-ins to apps were ended",
  "access.person_assigned": (e) => `assigned to ${e.person}`,
  "access.person_signed_out": () => "a person's sign-ins to apps were ended",
  "access.data_accessed": (e) => `access to data: ${e.action.replace("_", " ")}`,
  "access.assigned": (e) => `${e.object} assigned to team ${e.team}`,
  "access.shared": (e) => `${e.shared ? "shared" : "no longer shared"} with team ${e.team}`,
  "access.team_set": () => "saved",
  "access.team_suspended": () => "suspended",
  "access.team_resumed": () => "resumed",
  "access.team_deleted": () => "deleted",
  "access.required": () => "access control enabled",
  "system.feature_level_raised": (e) => `feature level raised to ${e.level}`,
  "alarms.raised": (e) => `${e.severity} alarm: ${problem(e.text)}`,
  "alarms.cleared": (e) => `alarm ended: ${problem(e.text)}`,
  "alarms.deploy_failed": (e) => problem(e.text),
  "alarms.delivered": (e) => `notifications sent to channel ${e.name}`,
  "system.log_drain_set": (e) => `log drain ${e.name} saved`,
  "system.log_drain_deleted": (e) => `log drain ${e.name} deleted`,
  "system.audit_log_sent": (e) => `audit log sent to drain ${e.name}`,
  "alarms.channel_set": (e) => `notification channel ${e.name} saved`,
  "alarms.channel_deleted": (e) => `notification channel ${e.name} deleted`,
  "alarms.silenced": (e) => `${e.target} silenced${because(e.reason)}`,
  "alarms.unsilenced": (e) => `silence of ${e.target} ended`,
  "builds.commit_described": (e) => `commit ${commit(e.commit)} by ${e.author}: ${e.subject}`,
  catalog: (e) => `${e.instance} ${words(e.event)}`,
  builds: (e) => e.build && `build ${e.build} ${e.event}${because(e.reason)}`,
  reboots: (e) => `rolling reboot ${e.round}: ${e.event}${because(e.reason ?? e.failure)}`,
  rollouts: (e) =>
    (e.rollout ?? e.instance) && `${e.rollout ? `rollout ${e.rollout}` : `replica ${e.instance}`} ${e.event}${because(e.reason)}`,
};

/** An event without a sentence, as one of a later release, is told by its name and its short fields. */
function sentence(event) {
  const own = (SENTENCES[`${event.area}.${event.event}`] ?? SENTENCES[event.area])?.(event);
  if (own) return own;
  const [, named] = subject(event) ?? [];
  const isTold = ([field, value]) =>
    !["area", "event"].includes(field) &&
    value !== named &&
    ["string", "number"].includes(typeof value) &&
    /^.{1,40}$/.test(value);
  const details = Object.entries(event)
    .filter(isTold)
    .slice(0, 3)
    .map(([field, value]) => `${words(field)} ${value}`);
  return `${named ? "" : `${words(event.area)}: `}${words(event.event)}${details.length ? `, ${details.join(", ")}` : ""}`;
}

function what({ events, events_total = events.length }, isOfOne) {
  const [first] = events;
  if (!first) return quiet("Unknown event from a newer version of Onward");
  const about = !isOfOne && subject(first);
  const others = isOfOne ? [] : events.filter((event) => String(subject(event)) !== String(subject(first)));
  const told = [...new Set(events.filter((event) => !others.includes(event)).map(sentence))].slice(0, 3);
  const more = events_total - events.length + others.length;
  return [
    about && [quiet(`${about[0] === "kv" ? "key" : words(about[0])} `), link(...about), " "],
    name(ONWARD_REASONS.includes(first.area) ? prose(told.join("; ")) : told.join("; ")),
    more > 0 && quiet(` and ${number(more)} more`),
  ];
}

/** Entries of the journal, each with links to its difference and to the site as it was then. */
export function entries(items, { isOfOne = false, isExact = false, nothing = "No events yet." } = {}) {
  const entry = (entry) =>
    h(
      "li",
      { key: entry.revision },
      h(
        "a.when",
        { href: here({ at: entry.revision, before: null }), title: "View this page at this point in time" },
        when(entry.at, isExact || past()),
      ),
      h("span.what", what(entry, isOfOne)),
      h("bdi.who", { title: entry.actor }, actor(entry.actor)),
      h(
        "a.revision",
        { href: to("difference", { from: entry.revision - 1, to: entry.revision }), title: "View changes" },
        number(entry.revision),
      ),
    );
  return items.length ? h("ol.entries", items.map(entry)) : empty(nothing);
}

/** The `before` of what had happened at the moment that the page shows. */
export const until = () => past() && Number(past()) + 1;

/** Reads pages backwards until there are enough entries: a page looks at so many revisions, and may have none. */
export async function readBack(route, query, pagesMax = 10) {
  const found = { items: [], next: query.before ?? until() };
  for (let page = 0; page < pagesMax; page++) {
    const answer = await readPresent(route, { ...query, limit: query.limit - found.items.length, before: found.next });
    found.items.push(...answer.items.sort((a, b) => b.revision - a.revision));
    found.next = answer.next_before;
    if (!found.next || found.items.length === query.limit) break;
  }
  return found;
}

export const readWhy = (object, limit = 8) => optional(readBack("why", { object, limit, all: true }));

/** Why an object is as it is. */
export function why(object, story) {
  const more = story?.next && h("a", { href: to("timeline", { object }) }, "View all");
  return section("History", entries(story?.items ?? [], { isOfOne: true, nothing: "No events recorded." }), more);
}

/** In the past: the button that declares an object as it was then. */
export function revertButton(kind, id) {
  const objects = [id == null ? kind : `${kind}/${id}`];
  return (
    past() && mayRevert(kind, id) && button("Revert to this version", () => bringBack(past(), { objects }), { class: "primary" })
  );
}
