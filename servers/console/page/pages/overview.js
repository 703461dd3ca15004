// @ts-nocheck
// The whole site: what is wrong, how much there is, and what happened last.

import { read } from "../core/api.js";
import { h } from "../core/dom.js";
import { to } from "../core/place.js";
import { mayRead } from "../core/session.js";
import { count, duration, number, size, sum } from "../core/words.js";
import { alarmList, readAlarms } from "../parts/alarms.js";
import { AREAS, entries, readBack } from "../parts/events.js";
import { firstSteps } from "../parts/first-steps.js";
import { usage } from "../parts/meter.js";
import { TONES } from "../parts/racks.js";
import { columns, facts, heading, link, prose, quiet, section, state, table } from "../parts/widgets.js";
import { alarmCounts } from "./alarms.js";
import { isDeploying } from "./apps.js";
import { memberState, nodeLink, nodeState, troubleFirst } from "./nodes.js";
import { teamUsage } from "./teams.js";

const ALARMS_MAX = 6;
const AGENTS_MAX = 6;

export const overview = {
  section: "",
  manual: "guides/console.md",
  title: () => "Overview",
  // Programs may write thousands of keys and objects a second: the clock is enough for those.
  topic: () => ({ area: [AREAS.machines, AREAS.apps, AREAS.names, AREAS.access, AREAS.settings, AREAS.alarms].flat() }),
  everyMs: 3000,

  async load() {
    const [alarms, summary, teams, rollouts, lately] = await Promise.all([
      readAlarms(ALARMS_MAX),
      mayRead("cluster") && read("summary"),
      !mayRead("cluster") && mayRead("team") && read("teams"),
      mayRead("app") && read("rollouts"),
      readBack("timeline", { limit: 100 }, 1),
    ]);
    // The steps that nodes take by themselves would hide what people asked for, and whether it failed.
    const isFinalFailure = (event) => event.area === "rollouts" && event.event === "failed" && !event.next_attempt_at;
    const asked = lately.items.filter(({ actor, events }) => !/^(applier|node|raft):/.test(actor) || events.some(isFinalFailure));
    const hasAgents = Boolean(summary?.agents) && mayRead("app");
    return {
      alarms,
      summary,
      teams: teams?.items ?? [],
      agents: hasAgents ? (await read("nodes")).nodes.filter((node) => node.agent) : [],
      rollouts: (rollouts?.items ?? []).filter(isDeploying),
      lately: (asked.length ? asked : lately.items).slice(0, 12),
    };
  },

  view({ alarms, summary, teams, agents, rollouts, lately }) {
    const history = section("Recent activity", entries(lately), h("a", { href: to("timeline") }, "View timeline"));
    const more = alarms.total > alarms.items.length && h("a", { href: to("alarms") }, `View all ${count(alarms.total, "alarm")}`);
    const top = [heading("Overview", alarmCounts(alarms), more), alarmList(alarms.items)];
    if (teams.length > 0)
      return [
        top,
        columns(
          history,
          teams.map((team) => section(`Team ${team.name}`, teamUsage(team))),
        ),
      ];
    if (!summary) return [top, h("p.quiet", "Your token has access to only part of the site."), history];
    const { first_steps, servers } = summary;
    return [
      top,
      first_steps.length > 0 ? firstSteps(first_steps) : figures(summary, rollouts),
      columns(history, [
        rollouts.length > 0 &&
          section(
            "Active rollouts",
            table(rollouts.slice(0, 8), { App: (one) => link("app", one.app), Step: (one) => state(one.step, "fair") }),
          ),
        servers && nodes(servers),
        agents.length > 0 && agentList(agents),
        summary.pools.length > 0 && pools(summary.pools),
        summary.notes.length + summary.left_out.length > 0 &&
          section(
            "Notes",
            [summary.notes, summary.left_out.map((what) => `Not included: ${what}`)]
              .flat()
              .map((note) => h("p.quiet", prose(note))),
          ),
      ]),
    ];
  },
};

function figures({ machines, apps, zones, services, storages, files }, rollouts) {
  const figure = (path, amount, noun, ...details) =>
    h("div.figure", h("a", { href: to(path) }, h("strong", amount), " ", noun), h("div", details));
  const counted = (path, amount, noun, ...details) => figure(path, number(amount), amount === 1 ? noun : `${noun}s`, details);
  const detail = (amount, text, tone, href) => amount > 0 && h("a", { href }, state(`${number(amount)} ${text}`, tone));
  const byState = Object.entries(TONES).map(([name, tone]) =>
    detail(machines[name], name, tone, to("machines", { selector: `state=${name}` })),
  );
  const stored = Object.values(storages);
  return h(
    "div.figures",
    counted("machines", sum(Object.values(machines)), "machine", byState),
    counted(
      "apps",
      apps.count,
      "app",
      detail(apps.failing, "failing", "bad", to("apps")),
      detail(rollouts.length, "rolling out", "fair", to("apps")),
    ),
    counted("names", zones.count, "zone", detail(zones.failing, "failing", "bad", to("names"))),
    counted("names", services.count, "service", detail(services.failing, "not serving", "bad", to("names"))),
    counted("objects", stored.length, "storage", stored.length > 0 && quiet(size(sum(stored.map((space) => space.bytes))))),
    figure("objects", size(files.bytes), "of files"),
  );
}

function nodes(servers) {
  const list = table(servers.members, {
    Server: (member) => link("node", member.id, `server ${member.id}`),
    State: (member) => memberState(member, servers),
    "Disk free#": (member) => member.disk && size(member.disk.free_bytes),
  });
  const age = servers.backups?.newest_age_ms;
  const backup = servers.backups ? (age == null ? "none yet" : `${duration(age)} ago`) : "not scheduled";
  return section("Servers", [list, facts({ "Last backup": h("a", { href: to("backups") }, backup) })]);
}

function agentList(all) {
  const list = table(troubleFirst(all).slice(0, AGENTS_MAX), {
    Agent: nodeLink,
    State: nodeState,
    "Apps#": (node) => number(node.apps.length),
  });
  return section("Agents", list, h("a", { href: to("nodes") }, `View all ${number(all.length)}`));
}

function pools(all) {
  return section(
    "DHCP pools",
    table(all.slice(0, 5), {
      Range: (pool) => pool.range,
      "In use": (pool) => usage(pool.used, pool.addresses),
    }),
  );
}
