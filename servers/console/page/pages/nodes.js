// Servers and agents, with their capacity and the replicas that fit on none of them.

import { h } from "../core/dom.js";
import { change, get, list } from "../core/endpoints.js";
import { page } from "../core/page.js";
import { mayRead, mayWrite } from "../core/session.js";
import { count, number, size } from "../core/words.js";
import { alarmList, alarmsOf } from "../parts/alarms.js";
import { ask } from "../parts/dialog.js";
import { numeric, sortable } from "../parts/list.js";
import { cores, mebibytes, usageColumn } from "../parts/meter.js";
import { button, filter, heading, link, prose, section, state } from "../parts/widgets.js";
import { newSecret, secretView } from "./access.js";

/** @typedef {Schemas["Node"]} AppNode */

/** From when on the alarms call a member unresponsive. */
const SILENCE_MS = 5000;

/** The list of nodes names every app. */
export const mayReadNodes = () => mayRead("app", "") && mayRead("cluster");

/** @param {Pick<AppNode, "node" | "agent">} node */
export const nodeName = ({ node, agent }) => agent?.name ?? `server ${node}`;

/** @param {Pick<AppNode, "node" | "agent">} node */
export const nodeLink = (node) => link("node", node.node, nodeName(node));

/**
 * @param {Schemas["Member"]} member
 * @param {Schemas["SummaryServers"]} servers
 * @returns {Tree}
 */
export function memberState(member, { leader, healthy }) {
  if (member.healthy === false || (member.last_contact_ms ?? 0) > SILENCE_MS) return state("down", "bad");
  // Only the leader hears from the other members.
  if (member.last_contact_ms == null) return state("unknown", healthy ? "fair" : "bad");
  if (!healthy) return state("no quorum", "bad");
  const role = member.id === leader ? "leader" : member.voter ? "follower" : "learner";
  return state(role, member.disk?.nearly_full ? "fair" : "well");
}

/**
 * @param {AppNode} node
 * @returns {Tree}
 */
export function nodeState({ agent, drained_since, apps }) {
  const own = agent?.state ?? "ready";
  if (drained_since) return state(own === "lost" ? "drained, lost" : apps.length ? "draining" : "drained", "fair");
  return state(own, own === "ready" ? "well" : own === "joined" ? "fair" : "bad");
}

/**
 * Those that need attention come first.
 * @param {AppNode[]} nodes
 */
export function troubleFirst(nodes) {
  /** @param {AppNode} node */
  const rank = ({ agent, drained_since }) => (drained_since ? 1 : agent && agent.state !== "ready" ? 0 : 2);
  return nodes.toSorted((a, b) => rank(a) - rank(b));
}

/**
 * @param {Schemas["SummaryServers"]} servers
 * @returns {View}
 */
export const serverList = (servers) =>
  sortable("servers", servers.members, {
    Server: (member) => link("node", member.id, `server ${member.id}`),
    State: (member) => memberState(member, servers),
    "Address?": (member) => member.http_url.replace(/^\w+:\/\//, ""),
    "Disk free#": numeric((member) => member.disk?.free_bytes, size),
  });

/** The nodes that run apps. */
export async function readHosts() {
  const [{ nodes }, site] = await Promise.all([get("/v1/nodes"), mayRead("settings") ? get("/v1/settings") : null]);
  const isAgentsOnly = site?.settings.some(({ name, value }) => name === "apps.run_on_servers" && value === false);
  return nodes.filter((node) => node.agent || node.apps.length > 0 || !isAgentsOnly);
}

export const nodes = page({
  section: "nodes",
  manual: "guides/agents.md",
  title: () => "Nodes",
  topic: () => ({ area: "apps" }),
  everyMs: 5000,

  async load() {
    const [{ servers }, hosts, apps, alarms] = await Promise.all([
      get("/v1/summary"),
      mayReadNodes() ? readHosts() : [],
      mayRead("app") ? list("/v1/apps") : null,
      alarmsOf("members"),
    ]);
    return { servers, all: troubleFirst(hosts), pending: apps?.filter((app) => app.pending) ?? [], alarms };
  },

  view({ servers, all, pending, alarms }, { query: { q = "" } }) {
    /** @param {AppNode} node */
    const text = (node) =>
      [
        nodeName(node),
        node.agent?.machine,
        node.agent?.state,
        ...node.apps,
        ...Object.entries(node.labels ?? {}).map((pair) => pair.join("=")),
      ].join(" ");
    const found = all.filter((node) => text(node).toLowerCase().includes(q.toLowerCase()));
    /** @type {Record<string, Column<AppNode>>} */
    const cells = {
      Node: nodeLink,
      State(node) {
        const member = !node.drained_since && servers?.members.find(({ id }) => id === node.node);
        return member && servers ? memberState(member, servers) : nodeState(node);
      },
      "Machine?": ({ agent }) => agent?.machine && link("machine", agent.machine),
      "Roles?": ({ agent }) => [agent?.builder && "builder", agent?.ingress && "ingress"].filter(Boolean).join(", "),
      "Apps#": numeric((node) => node.apps.length, number),
      "CPUs reserved?": usageColumn(
        ({ capacity, reserved }) => capacity && [reserved?.cpu_milli ?? 0, capacity.cpu_milli],
        cores,
      ),
      "Memory reserved": usageColumn(
        ({ capacity, reserved }) => capacity && [reserved?.memory_mib ?? 0, capacity.memory_mib],
        mebibytes,
      ),
      "Version?": ({ agent }) => agent?.version?.split(" ")[0],
    };
    const agents = all.filter((node) => node.agent);
    const lost = agents.filter((node) => ["lost", "unreachable"].includes(node.agent?.state ?? ""));
    return [
      heading(
        "Nodes",
        [
          servers && `${count(servers.members.length, "server")}, `,
          count(agents.length, "agent"),
          lost.length > 0 && state(`${number(lost.length)} lost`, "bad"),
        ],
        mayWrite("cluster") && button("Add agent", addAgent),
      ),
      alarmList(alarms),
      pending.length > 0 &&
        section(
          "Pending replicas",
          sortable("pending", pending, { App: (app) => link("app", app.name), Reason: (app) => prose(app.pending) }, "", 10),
        ),
      servers && section("Servers", serverList(servers)),
      section(
        "Capacity",
        sortable("row", found, cells, q ? "No nodes match the filter." : "No nodes run apps."),
        filter("q", "Name, app or label"),
      ),
    ];
  },

  fixes: { add_agent: addAgent },
});

export function addAgent() {
  ask({
    title: "Add agent",
    about: "Creates a join token that works once, within an hour.",
    fields: {
      name: { label: "Name", optional: true, hint: "Default: the machine's host name" },
      builder: { label: "Builds apps", type: "checkbox" },
      ingress: { label: "Receives traffic from outside", type: "checkbox" },
    },
    verb: "Create token",
    async apply({ name, builder, ingress }) {
      const { secret, hash } = await newSecret();
      const invitation = { hash, name: name || undefined, builder, ingress, valid_ms: 3_600_000 };
      const { fingerprint, servers } = await change("post", "/v1/nodes/invitations", {}, invitation);
      const command = `echo ${secret}.${fingerprint} | sudo onward agent join ${servers.join(" ")}`;
      return { result: [h("p", "Install Onward on the machine, and run this command there:"), secretView(command, "command")] };
    },
  });
}
