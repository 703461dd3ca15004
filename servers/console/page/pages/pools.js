// Node pools, and one pool with its machines.

import { change, find, list } from "../core/endpoints.js";
import { page } from "../core/page.js";
import { mayWrite } from "../core/session.js";
import { number } from "../core/words.js";
import { alarmList, alarmsOf } from "../parts/alarms.js";
import { copyable } from "../parts/copy.js";
import { ask } from "../parts/dialog.js";
import { readWhy, revertButton, why } from "../parts/events.js";
import { numeric, sortable } from "../parts/list.js";
import { usageColumn } from "../parts/meter.js";
import { button, columns, facts, heading, link, name, section, state, when } from "../parts/widgets.js";
import { absent } from "./timeline.js";

/** @typedef {Schemas["NodePool"]} Pool */

/** @param {Pool} pool */
const poolState = (pool) => (pool.error ? state("failing", "bad") : state(pool.state, pool.state === "active" ? "well" : "fair"));

/** @param {Pool} pool */
const limits = ({ spec }) => `${spec.min ?? 0} to ${spec.max}${spec.autoscale === false ? "" : ", autoscaled"}`;

/** @param {Pool} pool */
const cost = ({ spec, machines }) =>
  spec.hourly_price && `${(spec.hourly_price * machines.length).toFixed(2)} ${spec.currency ?? "USD"}`;

const COMMON = { section: "pools", manual: "guides/node-pools.md", topic: () => ({ area: "apps" }) };

export const pools = page({
  ...COMMON,
  title: () => "Node pools",
  load: () => list("/v1/node-pools"),

  view: (all) => [
    heading("Node pools"),
    sortable(
      "row",
      all,
      {
        Pool: ({ spec }) => link("node_pool", spec.name),
        State: poolState,
        "Provider?": ({ spec }) => spec.provider,
        Ready: usageColumn(({ machines, size }) => [machines.filter((one) => one.state === "ready").length, size || null]),
        "Limits?": limits,
        "Machines#?": numeric(({ machines }) => machines.length, number),
        "Cost per hour#?": cost,
      },
      "No node pools. A pool starts cloud machines that join as agents; create one with `onward node pool set`.",
    ),
  ],
});

export const pool = page({
  ...COMMON,
  title: ({ name }) => name,
  load: ({ name }) =>
    Promise.all([find("/v1/node-pools/{name}", { name }), alarmsOf(`node_pool/${name}`), readWhy(`node_pool/${name}`)]),

  view([pool, alarms, story], at) {
    if (!pool) return absent(at, story);
    /** @type {Record<string, Column<Schemas["NodePoolMachine"]>>} */
    const cells = {
      Machine: (one) => (one.node ? link("node", one.node, one.name) : one.name),
      State: (one) => state(one.state, one.state === "ready" ? "well" : one.state === "lost" ? "bad" : "fair"),
      "Reason?": (one) => one.reason,
      "Provider ID?": (one) => one.id && copyable(one.id),
      "Requested#": (one) => when(one.requested_at),
    };
    const details = facts({
      Provider: pool.spec.provider,
      Size: pool.size,
      Limits: limits(pool),
      "Cost per hour": cost(pool),
      ...pool.spec.template,
    });
    return [
      heading(
        name(at.name),
        poolState(pool),
        mayWrite("cluster") && button("Scale", () => scale(pool)),
        revertButton("node_pool", at.name),
      ),
      alarmList(alarms),
      columns(
        [section("Machines", sortable("row", pool.machines, cells, "No machines.")), why(`node_pool/${at.name}`, story)],
        section("Details", details),
      ),
    ];
  },

  fixes: { scale: ([pool]) => pool && scale(pool) },
});

/** @param {Pool} pool */
function scale({ spec: { name, min = 0, max }, size: before }) {
  ask({
    title: `Scale ${name}`,
    fields: { size: { label: "Machines", type: "number", min, max, value: before } },
    verb: "Scale",
    done: ({ size }) => `Scaling ${name} to ${size}`,
    review: async ({ size }) => ({
      view: size < before ? `Machines to drain and terminate: ${before - size}` : `Machines to start: ${size - before}`,
      confirm: before - size > 1 && String(before - size),
      apply: () => change("put", "/v1/node-pools/{name}/size", { name }, { size }),
    }),
  });
}
