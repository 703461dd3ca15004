// One server or agent.

import { h } from "../core/dom.js";
import { change, get, list } from "../core/endpoints.js";
import { page } from "../core/page.js";
import { go, to } from "../core/place.js";
import { mayWrite } from "../core/session.js";
import { actor, linesOf, number, shortened, size } from "../core/words.js";
import { alarmList, alarmsOf } from "../parts/alarms.js";
import { copyable } from "../parts/copy.js";
import { ask } from "../parts/dialog.js";
import { sortable } from "../parts/list.js";
import { cores, mebibytes, usage } from "../parts/meter.js";
import { button, columns, facts, heading, link, name, notice, prose, quiet, section, when } from "../parts/widgets.js";
import { mayReadNodes, memberState, nodeName, nodeState, readHosts } from "./nodes.js";

/** @typedef {Schemas["Node"]} AppNode */

/** @param {AppNode} node */
const labelLines = ({ labels = {} }) => Object.entries(labels).map((pair) => pair.join("="));

export const node = page({
  section: "nodes",
  manual: "guides/scaling.md",
  title: ({ name }) => `Node ${name}`,
  topic: () => ({ area: "apps" }),
  everyMs: 5000,

  async load({ name }) {
    const [{ servers }, all, alarms] = await Promise.all([
      get("/v1/summary"),
      mayReadNodes() ? get("/v1/nodes") : null,
      alarmsOf(`node/${name}`),
    ]);
    const id = Number(name);
    return {
      servers,
      member: servers?.members.find((one) => one.id === id),
      node: all?.nodes.find((one) => one.node === id),
      alarms,
    };
  },

  view({ servers, member, node, alarms }, at) {
    if (!node && !member) {
      return [heading(`Node ${at.name}`, quiet("This node is neither a voter nor an agent.")), alarmList(alarms)];
    }
    const server = member && servers && { member, state: memberState(member, servers) };
    return [
      heading(
        name(nodeName(node ?? { node: Number(at.name) })),
        [server?.state, node && (node.agent || node.drained_since) && nodeState(node)],
        node && mayWrite("cluster") && actions(node),
      ),
      alarmList(alarms),
      columns(
        node && [
          capacity(node),
          section("Apps", sortable("row", node.apps, { App: (app) => link("app", app) }, "No apps run on this node.")),
        ],
        section("Details", details(at.name, node, member)),
      ),
    ];
  },
});

/** @param {AppNode} node */
function capacity({ capacity, reserved, promised_mib }) {
  return (
    capacity &&
    section(
      "Capacity",
      facts({
        "CPUs reserved": usage(reserved?.cpu_milli ?? 0, capacity.cpu_milli, cores),
        "Memory reserved": usage(reserved?.memory_mib ?? 0, capacity.memory_mib, mebibytes),
        "Sum of memory limits": promised_mib ? mebibytes(promised_mib) : null,
        "GPUs reserved": capacity.gpus.length > 0 && usage(reserved?.gpus ?? 0, capacity.gpus.length),
      }),
    )
  );
}

/**
 * @param {string} id
 * @param {AppNode} [node]
 * @param {Schemas["Member"]} [member]
 */
function details(id, node, member) {
  const { agent, offer, kubernetes } = node ?? {};
  const address = member?.http_url ?? agent?.address;
  const pool = node?.labels?.pool;
  return facts({
    "Node ID": id,
    Address: address && copyable(address),
    Machine: agent?.machine && link("machine", agent.machine),
    Pool: pool && link("node_pool", pool),
    "Kubernetes namespace": kubernetes?.options.namespace,
    Runs: [offer?.processes && "processes", offer?.containers && "containers"].filter(Boolean).join(", "),
    Roles: [agent?.builder && "builder", agent?.ingress && "ingress"].filter(Boolean).join(", "),
    Labels: node && labelLines(node).map((label) => h("div", label)),
    Disk: member?.disk && usage(member.disk.total_bytes - member.disk.free_bytes, member.disk.total_bytes, size),
    Version: agent?.version,
    Joined: when(agent?.joined_at),
    Lost: when(agent?.lost_since),
    Drained: node?.drained_since && [when(node.drained_since), " by ", name(actor(node.drained_by ?? ""))],
  });
}

/** @param {AppNode} node */
function actions(node) {
  const [params, title] = [{ node: String(node.node) }, nodeName(node)];
  /**
   * @param {string} verb
   * @param {Omit<Form, "title">} form
   */
  const action = (verb, form) => button(verb, () => ask({ title: `${verb}: ${title}`, verb, ...form }));
  return [
    node.drained_since
      ? action("Resume", {
          about: "Apps can be placed on the node again.",
          done: `${title} accepts apps again`,
          apply: () => change("delete", "/v1/nodes/{node}/drain", params),
        })
      : action("Drain", {
          about: "Moves the node's apps to other nodes, and places no new ones on it.",
          done: `Draining ${title}`,
          review: async () => ({
            view: await drainWarnings(node),
            apply: () => change("put", "/v1/nodes/{node}/drain", params),
          }),
        }),
    action("Edit labels", {
      fields: {
        text: {
          label: "Labels",
          type: "text area",
          value: labelLines(node).join("\n"),
          optional: true,
          hint: "One per line, such as `zone=east`",
        },
      },
      verb: "Save",
      done: "Labels saved",
      apply({ text }) {
        const old = node.labels ?? {};
        /** @type {Map<string, string>} */
        const typed = new Map(
          linesOf(text).map((/** @type {string} */ line) => [...line.split(/\s*=\s*(.*)/, 2), ""].slice(0, 2)),
        );
        const set = Object.fromEntries([...typed].filter(([key, value]) => old[key] !== value));
        return change("post", "/v1/nodes/{node}/labels", params, {
          set,
          remove: Object.keys(old).filter((key) => !typed.has(key)),
        });
      },
    }),
    node.agent && button("Remove", () => remove(node)),
  ];
}

/** @param {AppNode} node */
async function drainWarnings({ node: id, apps: names }) {
  const [hosts, apps] = await Promise.all([readHosts(), list("/v1/apps")]);
  const hasTarget = hosts.some(
    ({ node, agent, drained_since }) => node !== id && !drained_since && (!agent || agent.state === "ready"),
  );
  const pinned = apps.filter(({ data }) => data?.node === id).map(({ name }) => name);
  return [
    h("p", `Apps on this node: ${number(names.length)}`),
    names.length > 0 && !hasTarget && notice("fair", "No other node is ready, so the apps stay here until one is."),
    pinned.length > 0 &&
      notice("fair", prose(`Apps with data stay here until you run \`onward app move\`: ${shortened(pinned.join(", "))}`)),
  ];
}

/** @param {AppNode} node */
function remove(node) {
  ask({
    title: `Remove agent ${nodeName(node)}`,
    about: "Its apps start on other nodes, and it needs a new token to join again. App data must be moved off it first.",
    verb: "Remove",
    danger: true,
    done: `Agent ${nodeName(node)} removed`,
    async apply() {
      await change("delete", "/v1/nodes/{node}", { node: String(node.node) });
      go(to("nodes"));
    },
  });
}
