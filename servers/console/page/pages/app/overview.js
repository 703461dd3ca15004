// The first tab of an app: what is wrong, what is rolling out, its metrics and where it runs.

import { h } from "../../core/dom.js";
import { call, change, get } from "../../core/endpoints.js";
import { go, past, to } from "../../core/place.js";
import { shortened } from "../../core/words.js";
import { alarmList, alarmsOf } from "../../parts/alarms.js";
import { copyable } from "../../parts/copy.js";
import { ask } from "../../parts/dialog.js";
import { sortable } from "../../parts/list.js";
import { log } from "../../parts/logs.js";
import { button, code, columns, facts, link, name, notice, prose, section, when } from "../../parts/widgets.js";
import { gitRemote } from "../apps.js";
import { mayReadNodes, nodeLink } from "../nodes.js";
import { charts } from "./charts.js";
import { deployList, progress } from "./deploys.js";

/** @import { Context, Tab } from "./index.js" */

const LISTED_MAX = 12;

/** @type {Tab} */
export async function overviewTab(context) {
  const { app, rollout } = context;
  const params = { app: app.name };
  const [deploys, alarms, metrics, nodes] = await Promise.all([
    get("/v1/apps/{app}/deploys", { ...params, limit: 4 }),
    alarmsOf(`app/${app.name}`),
    !past() && call("get", "/v1/apps/{app}/metrics", params),
    mayReadNodes() ? get("/v1/nodes") : null,
  ]);
  const reason = app.state?.reason;
  const deploy = deploys.items.find((one) => one.rollout === rollout?.rollout);
  return () => [
    alarmList(alarms),
    reason && reason !== rollout?.reason && notice("bad", h("span.reason", prose(reason))),
    columns(
      [
        rollout && rollout.step !== "done" && progress(context, rollout, deploy),
        metrics && rollout && charts(metrics),
        section(
          "Recent deploys",
          deployList(context, deploys.items),
          h("a", { href: to(`app/${app.name}`, { tab: "deploys" }) }, "All deploys"),
        ),
        rollout && !past() && recentOutput(app.name, rollout),
      ],
      [
        replicas(app, nodes?.nodes),
        configuration(context),
        app.notes?.length
          ? section(
              "Notes",
              app.notes.map((note) => h("p.quiet", prose(note))),
            )
          : null,
      ],
    ),
  ];
}

/**
 * While there is nothing else to see, this is the build.
 * @param {string} app
 * @param {Schemas["Rollout"]} rollout
 */
function recentOutput(app, { build, step, release, rollout }) {
  const isBuild = build && (step === "building" || (step === "failed" && !release));
  const href = to(`app/${app}`, isBuild ? { tab: "deploys", rollout } : { tab: "logs" });
  return section(
    isBuild ? `Build ${build}` : "Recent output",
    log(isBuild ? { app, build } : { app }, "short"),
    h("a", { href }, "Full log"),
  );
}

/**
 * @param {Schemas["App"]} app
 * @param {Schemas["Node"][]} [nodes] Missing if the user may not see them.
 */
function replicas({ serving, pending }, nodes) {
  const all = [...(serving.active ? [serving.active] : []), ...(serving.others ?? [])];
  const agents = new Map(nodes?.map(({ node, agent }) => [node, agent]));
  /** @type {Record<string, Column<Schemas["Active"]>>} */
  const cells = {
    Replica: (one) => `${one.process ?? "web"}.${one.instance}`,
    "Release#": (one) => one.release,
    Node: ({ node }) => (nodes ? nodeLink({ node, agent: agents.get(node) }) : node),
    Machine({ node }) {
      const serial = agents.get(node)?.machine;
      return serial && link("machine", serial);
    },
  };
  return section("Replicas", [
    sortable("replicas", all, cells, "No replicas are serving.", LISTED_MAX),
    pending && notice("fair", prose(pending)),
  ]);
}

/** @param {Context} context */
function configuration({ app, may }) {
  const { spec, data, parent, children = [], expires, scaling } = app;
  const scaled = spec.scale && `${scaling?.replicas ?? 1} (autoscaling from ${spec.scale.min} to ${spec.scale.max})`;
  const source = spec.image ?? spec.archive ?? spec.source.repository.replace(/^onward:/, gitRemote(""));
  const known = facts({
    Source: copyable(source, name(shortened(source, 200))),
    Branch: !spec.image && !spec.archive && name(spec.source.ref),
    Build: spec.build && code(shortened(spec.build, 200)),
    Run: spec.run && code(shortened(spec.run, 200)),
    Replicas: spec.every_node ? "one on every node" : (scaled ?? spec.replicas ?? 1),
    Data: data && `on node ${data.node}`,
    "Parent app": parent && link("app", parent),
    "Child apps": children.slice(0, LISTED_MAX).map((child) => h("div", link("app", child))),
    Expires: when(expires),
  });
  return section("Configuration", known, may && button("Delete app", () => remove(app.name), { class: "plain" }));
}

/** @param {string} app */
function remove(app) {
  ask({
    title: `Delete ${app}`,
    about: "Stops the app, and deletes its configuration, releases and backups. This cannot be undone.",
    verb: "Delete",
    danger: true,
    confirm: app,
    done: `Deleting ${app}`,
    async apply() {
      await change("delete", "/v1/apps/{app}", { app });
      go(to("apps"));
    },
  });
}
