// The whole site: what is wrong, how much there is, and what happened last.

import { read } from "../core/api.js";
import { h } from "../core/dom.js";
import { past, to } from "../core/place.js";
import { mayRead } from "../core/session.js";
import { count, duration, number, size, sum } from "../core/words.js";
import { AREAS, entries, readBack } from "../parts/events.js";
import { TONES } from "../parts/racks.js";
import {
  code,
  columns,
  facts,
  heading,
  link,
  name,
  notice,
  paged,
  prose,
  quiet,
  section,
  state,
  table,
} from "../parts/widgets.js";
import { isDeploying } from "./apps.js";

/** From when on the alarms call a member silent. */
const SILENCE_MS = 5000;

export const overview = {
  section: "",
  title: () => "Overview",
  // Programs may write thousands of keys and objects a second: the clock is enough for those.
  topic: () => ({ area: [AREAS.machines, AREAS.apps, AREAS.names, AREAS.access, AREAS.settings].flat() }),
  everyMs: 3000,

  async load() {
    const [summary, teams, rollouts, lately] = await Promise.all([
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
      summary,
      teams: teams?.items ?? [],
      agents: hasAgents ? (await read("nodes")).nodes.filter((node) => node.agent) : [],
      rollouts: (rollouts?.items ?? []).filter(isDeploying),
      lately: (asked.length ? asked : lately.items).slice(0, 12),
    };
  },

  view({ summary, teams, agents, rollouts, lately }) {
    const history = section("Recent activity", entries(lately), h("a", { href: to("timeline") }, "View timeline"));
    if (teams.length > 0) return [heading("Overview"), teams.map(team), history];
    if (!summary) return [heading("Overview", quiet("Your token has access to only part of the site.")), history];
    const { alarms, first_steps, servers } = summary;
    return [
      heading(
        "Overview",
        alarms.length ? state(count(alarms.length, "alarm"), "bad") : state(past() ? "No alarms recorded" : "No alarms", "well"),
      ),
      alarms.length > 0 &&
        h(
          "div.alarms",
          alarms.map((alarm) => notice("bad", prose(alarm.text))),
        ),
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

function firstSteps(steps) {
  const step = ({ about, command }) => h("li", h("span", about), code(command));
  const drop = h("p.quiet", "You can also drop a machine inventory file onto this page.");
  return section("This site is empty. To get started:", [h("ol.steps", steps.map(step)), drop]);
}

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

/** A team's alarms and usage, for members who may not see the whole site. */
function team({ name, alarms, usage, effective_quota: quota }) {
  const used = (key, format) => format(usage[key]) + (quota[key] == null ? "" : ` of ${format(quota[key])}`);
  const mib = (amount) => size(amount * 2 ** 20);
  return section(`Team ${name}`, [
    alarms.map((alarm) => notice("bad", prose(alarm))),
    facts({
      Apps: used("apps", number),
      Replicas: used("replicas", number),
      Memory: used("memory_mib", mib),
      CPUs: used("cpu_milli", (milli) => `${milli / 1000}`),
      Storage: used("storage_mib", mib),
    }),
  ]);
}

function nodes({ members, leader, healthy, backups }) {
  function condition(member) {
    if (member.healthy === false || member.last_contact_ms > SILENCE_MS) return state("down", "bad");
    // Only the leader hears from the other members.
    if (member.last_contact_ms == null) return state("unknown", healthy ? "fair" : "bad");
    if (!healthy) return state("no quorum", "bad");
    return state(
      member.id === leader ? "leader" : member.voter ? "follower" : "learner",
      member.disk?.nearly_full ? "fair" : "well",
    );
  }
  const list = table(members, {
    Node: (member) => member.id,
    State: condition,
    Address: (member) => member.http_url.replace(/^\w+:\/\//, ""),
    "Disk free#": (member) => member.disk && size(member.disk.free_bytes),
  });
  const age = backups?.newest_age_ms;
  return section("Nodes", [
    list,
    facts({ "Last backup": backups ? (age == null ? "none yet" : `${duration(age)} ago`) : "not scheduled" }),
  ]);
}

/** The agents that need attention come first. */
function agentList(all) {
  const condition = ({ agent, drained_since }) => {
    if (drained_since) return state(agent.state === "lost" ? "drained, lost" : "drained", "fair");
    return state(agent.state, { ready: "well", lost: "bad", unreachable: "bad" }[agent.state] ?? "fair");
  };
  const isWell = (node) => node.agent.state === "ready" && !node.drained_since;
  const draw = (nodes) =>
    table(nodes, {
      Node: (node) => node.node,
      Name: ({ agent }) => (agent.machine ? link("machine", agent.machine, agent.name) : name(agent.name)),
      State: condition,
      Roles: ({ agent }) => ["builder", "ingress"].filter((role) => agent[role]).join(", "),
      "Apps#": (node) => number(node.apps.length),
    });
  const sorted = [...all].sort((one, other) => isWell(one) - isWell(other));
  return section("Agents", paged("agents", sorted, draw, 10));
}

function pools(all) {
  return section(
    "DHCP pools",
    table(all.slice(0, 5), {
      Range: (pool) => pool.range,
      "Used#": (pool) => `${number(pool.used)} of ${number(pool.addresses)}`,
    }),
  );
}
