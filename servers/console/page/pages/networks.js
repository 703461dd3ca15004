// Networks, service addresses and DHCP leases.

import { h } from "../core/dom.js";
import { change, find, get, list } from "../core/endpoints.js";
import { page } from "../core/page.js";
import { mayRead, mayWrite } from "../core/session.js";
import { listed, number } from "../core/words.js";
import { alarmList, alarmsOf } from "../parts/alarms.js";
import { reviewManifest } from "../parts/changes.js";
import { copyable } from "../parts/copy.js";
import { ask } from "../parts/dialog.js";
import { readWhy, revertButton, why } from "../parts/events.js";
import { numeric, sortable } from "../parts/list.js";
import { usage, usageColumn } from "../parts/meter.js";
import {
  button,
  columns,
  facts,
  filter,
  heading,
  link,
  name,
  notice,
  prose,
  rowButton,
  section,
  state,
  when,
} from "../parts/widgets.js";
import { absent } from "./timeline.js";

/** @typedef {Schemas["Network"]} Network */

const ROWS = 20;
const COMMON = { section: "networks", manual: "guides/networks.md", topic: () => ({ area: ["networks", "leases", "machines"] }) };

export const networks = page({
  ...COMMON,
  title: () => "Networks",

  async load() {
    const [all, addresses, leases, summary, alarms] = await Promise.all([
      list("/v1/networks"),
      list("/v1/service-addresses"),
      mayRead("machine", "") ? list("/v1/leases") : null,
      mayRead("cluster") ? get("/v1/summary") : null,
      Promise.all(["networks", "dhcp"].map(alarmsOf)),
    ]);
    return { all, addresses, leases, pools: summary?.pools ?? [], alarms: alarms.flat() };
  },

  view({ all, addresses, leases, pools, alarms }, { query: { q = "" } }) {
    /** @type {Record<string, Column<Network>>} */
    const cells = {
      Network: ({ spec }) => link("network", spec.name),
      Subnet: ({ spec }) => spec.cidr,
      "VLAN#?": ({ spec }) => spec.vlan,
      "Gateway?": ({ spec }) => spec.gateway,
      "Assigned#": numeric((one) => one.assigned, number),
      "Leased#?": numeric((one) => one.leased, number),
    };
    return [
      heading("Networks", null, mayWrite("network") && button("New network", () => edit())),
      alarmList(alarms),
      h("section", sortable("row", all, cells, "No networks yet.", ROWS)),
      addresses.length > 0 && section("Service addresses", addressList(addresses)),
      pools.length > 0 &&
        section(
          "DHCP pools",
          sortable(
            "pools",
            pools,
            { Range: (pool) => pool.range, "In use": usageColumn((pool) => [pool.used, pool.addresses]) },
            "",
            10,
          ),
        ),
      leases && section("DHCP leases", leaseList(leases, q), filter("q", "Filter leases")),
    ];
  },
});

/** @param {Schemas["ServiceAddress"][]} addresses */
function addressList(addresses) {
  /** @param {Schemas["ServiceAddress"]} address */
  function holders({ servers }) {
    const holding = servers.filter((server) => server.state === "holding").map((server) => `server ${server.node}`);
    return holding.length ? state(holding.join(", "), "well") : state("no server", "bad");
  }
  /** @type {Record<string, Column<Schemas["ServiceAddress"]>>} */
  const cells = {
    Address: ({ spec }) => copyable(spec.address),
    "Mode?": ({ spec }) => spec.mode,
    "Services?": ({ spec }) => spec.services?.join(", "),
    "Held by": holders,
  };
  return sortable("addresses", addresses, cells, "", 10);
}

/**
 * @param {Schemas["Lease"][]} leases
 * @param {string} text
 */
function leaseList(leases, text) {
  const found = leases.filter(({ address, mac, host }) =>
    [address, mac, host].join(" ").toLowerCase().includes(text.toLowerCase()),
  );
  /** @type {Record<string, Column<Schemas["Lease"]>>} */
  const cells = {
    Address: (lease) => copyable(lease.address),
    "MAC address?": (lease) => lease.mac,
    "Host name": (lease) => name(lease.host),
    "Expires#": (lease) => when(lease.until),
    actions: mayWrite("machine", "") && ((lease) => rowButton("Release", lease.address, () => release(lease.address))),
  };
  return sortable("leases", found, cells, text ? "No leases match the filter." : "No leases.", ROWS);
}

/** @param {string} address */
function release(address) {
  ask({
    title: `Release ${address}`,
    about: "The address can be leased to another client, even if this one still uses it.",
    verb: "Release",
    danger: true,
    done: `${address} released`,
    apply: () => change("delete", "/v1/leases/{address}", { address }),
  });
}

export const network = page({
  ...COMMON,
  title: ({ name }) => name,
  load: ({ name }) => Promise.all([find("/v1/networks/{name}", { name }), readWhy(`network/${name}`)]),

  view([network, story], at) {
    if (!network) return absent(at, story);
    const { spec } = network;
    const details = facts({
      Subnet: copyable(spec.cidr),
      Gateway: spec.gateway && copyable(spec.gateway),
      VLAN: spec.vlan,
      Assigned: usage(network.assigned, network.addresses),
      "DHCP pools": spec.pools?.map((pool) => h("div", pool)),
      Leased: network.pool_addresses > 0 && usage(network.leased, network.pool_addresses),
      Reserved: spec.reserved?.map((range) => h("div", range)),
    });
    return [
      heading(
        name(spec.name),
        null,
        mayWrite("network", spec.name) && button("Edit", () => edit(network)),
        revertButton("network", spec.name),
      ),
      network.conflicts.slice(0, 10).map((conflict) => notice("bad", prose(conflict))),
      columns(why(`network/${spec.name}`, story), section("Details", details)),
    ];
  },
});

/** @param {Network & { revision: number }} [network] */
function edit(network) {
  const old = network?.spec;
  ask({
    title: old ? `Edit network ${old.name}` : "New network",
    fields: {
      ...(!old && { name: { label: "Name" } }),
      cidr: { label: "Subnet", value: old?.cidr, hint: "For example, `10.20.0.0/24`" },
      gateway: { label: "Gateway", value: old?.gateway, optional: true },
      vlan: { label: "VLAN", type: "number", min: 1, max: 4094, value: old?.vlan, optional: true },
      pools: {
        label: "DHCP pools",
        value: old?.pools?.join(", "),
        optional: true,
        hint: "For example, `10.20.0.100-10.20.0.200`",
      },
    },
    verb: "Save",
    done: "Network saved",
    async review({ name = old?.name, cidr, gateway, vlan, pools }) {
      const current = await find("/v1/networks/{name}", { name });
      if (current && !old) throw new Error(`Network \`${name}\` already exists. Choose another name.`);
      const declared = {
        ...current?.spec,
        kind: "network",
        name,
        cidr,
        gateway: gateway || undefined,
        vlan,
        pools: listed(pools.replace(/\s*-\s*/g, "-")),
      };
      return reviewManifest([declared], { readAt: current?.revision });
    },
  });
}
