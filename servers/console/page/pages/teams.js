// Teams with their usage and quotas, and one team with its objects.

import { change, find, list } from "../core/endpoints.js";
import { page } from "../core/page.js";
import { mayWrite, session } from "../core/session.js";
import { count, number } from "../core/words.js";
import { alarmList, readAlarms } from "../parts/alarms.js";
import { ask } from "../parts/dialog.js";
import { readWhy, why } from "../parts/events.js";
import { sortable } from "../parts/list.js";
import { cores, mebibytes, usage, usageColumn } from "../parts/meter.js";
import { button, columns, facts, heading, link, name, section, state, when } from "../parts/widgets.js";
import { absent } from "./timeline.js";

/** @typedef {Schemas["Team"]} Team */

/** @type {[field: keyof Schemas["TeamUsage"], title: string, format: (value: number) => string, unit: string][]} */
const RESOURCES = [
  ["apps", "Apps", number, ""],
  ["replicas", "Replicas", number, ""],
  ["memory_mib", "Memory", mebibytes, " (MiB)"],
  ["cpu_milli", "CPUs", cores, " (thousandths)"],
  ["storage_mib", "Storage", mebibytes, " (MiB)"],
];

const COMMON = { section: "teams", manual: "guides/teams.md", topic: () => ({ area: ["access", "apps", "rollouts"] }) };

/**
 * @param {Team} team
 * @returns {View}
 */
export const teamUsage = (team) =>
  facts(
    Object.fromEntries(
      RESOURCES.map(([field, title, format]) => [title, usage(team.usage[field], team.effective_quota[field], format)]),
    ),
  );

export const teams = page({
  ...COMMON,
  title: () => "Teams",
  load: () => list("/v1/teams"),

  view(all) {
    /** @type {Record<string, Column<Team>>} */
    const cells = {
      Team: (team) => link("team", team.name),
      Alarms: ({ alarms }) => alarms.length > 0 && state(count(alarms.length, "alarm"), "bad"),
    };
    for (const [index, [field, title, format]] of RESOURCES.entries()) {
      cells[index > 0 ? `${title}?` : title] = usageColumn((team) => [team.usage[field], team.effective_quota[field]], format);
    }
    return [
      heading("Teams", null, session.who?.token && mayWrite("team") && button("New team", () => edit())),
      sortable("row", all, cells, "No teams yet. Teams let several groups share the site, each with its own apps and quota."),
    ];
  },
});

export const team = page({
  ...COMMON,
  title: ({ name }) => name,
  load: ({ name }) =>
    Promise.all([
      find("/v1/teams/{team}", { team: name }),
      find("/v1/teams/{team}/disk-usage", { team: name }),
      readAlarms(500),
      readWhy(`team/${name}`),
    ]),

  view([team, disks, alarms, story], at) {
    if (!team) return absent(at, story);
    const objects = team.objects.map((object) => object.split(/\/(.*)/s));
    const owned = sortable(
      "row",
      objects,
      { Name: ([kind, id]) => link(kind, id), Kind: ([kind]) => kind },
      "The team has no apps, secrets or files.",
    );
    const { domains, containers_only, processes } = team.effective_quota;
    const used = Object.values(disks?.bytes_by_node ?? {}).map((bytes) => Math.ceil((bytes ?? 0) / 2 ** 20));
    const rules = facts({
      "Disk on its fullest node": team.effective_disk_mib && usage(Math.max(0, ...used), team.effective_disk_mib, mebibytes),
      Ends: team.terms?.ends_at && when(team.terms.ends_at),
      Domains: domains?.join(", "),
      "Containers only": containers_only && "yes",
      "Processes per machine": processes,
    });
    return [
      heading(
        name(team.name),
        team.suspended && state(team.deleting ? "deleting" : "suspended", "fair"),
        team.name !== "default" && mayWrite("team", team.name) && button("Edit quota", () => edit(team)),
      ),
      alarmList(alarms.items.filter((alarm) => alarm.team === team.name).slice(0, 10)),
      columns([section("Objects", owned), why(`team/${team.name}`, story)], section("Usage and quota", [teamUsage(team), rules])),
    ];
  },
});

/** @param {Team} [team] */
function edit(team) {
  const limits = RESOURCES.map(([field, title, , unit]) => [
    field,
    { label: title + unit, type: "number", min: 0, optional: true, value: team?.quota[field] },
  ]);
  ask({
    title: team ? `Quota of team ${team.name}` : "New team",
    about: "An empty limit uses the site's default, if there is one.",
    fields: { ...(!team && { name: { label: "Name" } }), ...Object.fromEntries(limits) },
    verb: "Save",
    done: team ? "Quota saved" : ({ name }) => `Team ${name} created. Give its members tokens with the role team:${name}.`,
    apply: ({ name = team?.name, ...quota }) =>
      change("put", "/v1/teams/{team}", { team: name }, { ...team?.quota, ...quota }, team?.modified ?? 0),
  });
}
