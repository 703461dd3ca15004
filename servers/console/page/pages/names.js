// @ts-nocheck
// Names: zones with their records, services with their instances, and why a question gets its answer.

import { optional, path, read, readAll, send, write } from "../core/api.js";
import { h } from "../core/dom.js";
import { go, past, to } from "../core/place.js";
import { mayRead, mayWrite } from "../core/session.js";
import { count, linesOf, number, shortened } from "../core/words.js";
import { changeList, checkUnchanged, overwriteWarning, reviewManifest } from "../parts/changes.js";
import { copyable } from "../parts/copy.js";
import { ask } from "../parts/dialog.js";
import { AREAS, readWhy, revertButton, why } from "../parts/events.js";
import { numeric, pageQuery, sortable, sortablePage } from "../parts/list.js";
import {
  button,
  columns,
  empty,
  facts,
  filter,
  heading,
  link,
  name,
  notice,
  prose,
  quiet,
  rowButton,
  section,
  state,
  table,
  when,
} from "../parts/widgets.js";
import { absent } from "./timeline.js";

const TYPES = ["A", "AAAA", "CNAME", "MX", "TXT", "SRV", "NS", "PTR", "CAA"];

const serving = ({ serving, instances }) =>
  state(`${serving} of ${instances} serving`, serving === instances ? "well" : serving ? "fair" : "bad");

export const names = {
  section: "names",
  manual: "guides/dns.md",
  title: () => "DNS and services",
  topic: () => ({ area: AREAS.names }),

  async load() {
    const [zones, services] = await Promise.all([mayRead("zone") && readAll("zones"), mayRead("service") && readAll("services")]);
    return { zones, services: services && services.sort((a, b) => Boolean(a.serving) - Boolean(b.serving)) };
  },

  view({ zones, services }) {
    const zoneCells = {
      Zone: (one) => link("zone", one.name),
      "Records#": numeric((one) => one.records, number),
      "Serial#?": (one) => one.serial,
      "Signed?": (one) => one.signing && "yes",
    };
    const serviceCells = { Service: (one) => link("service", one.name), State: serving };
    return [
      heading(
        "DNS and services",
        null,
        !past() && mayRead("zone", "") && button("Look up", question),
        mayWrite("zone") && [button("New zone", createZone), button("Import zone", importZone)],
      ),
      h(
        "div.halves",
        zones && section("Zones", sortable("zones", zones, zoneCells, "No zones yet.")),
        services && section("Services", sortable("services", services, serviceCells, "No services yet.")),
      ),
    ];
  },
};

const recordCells = {
  Name: (set) => name(set.name),
  Type: (set) => h("span.word", set.type),
  "TTL#?": (set) => set.ttl,
  Data: (set) => h("code.lines", shortened(set.data.join("\n"), 400)),
};

function question() {
  ask({
    title: "DNS lookup",
    fields: { name: { label: "Name" }, type: { label: "Type", options: [...TYPES, "SOA"] } },
    step: "Look up",
    async review(body) {
      const { code, answers, steps } = await send("POST", "dns/query", { body });
      const outcome = h("p", state(code, code === "NOERROR" ? "well" : "fair"));
      return { view: [outcome, table(answers, recordCells, "No records."), steps.map((step) => h("p.quiet", prose(step)))] };
    },
  });
}

export function createZone() {
  ask({
    title: "New zone",
    about: "Creates an empty zone. To start from a zone file, choose Import zone on the DNS page.",
    fields: {
      name: { label: "Zone", hint: "For example, `example.org`" },
      server: {
        label: "Name server",
        pattern: "[\\w.\\-]+",
        hint: "The host name of one of your servers, such as `ns1.example.net`",
      },
    },
    verb: "Create",
    done: ({ name }) => `Zone ${name} created`,
    async review({ name, server }) {
      const host = server.replace(/\.?$/, ".");
      const text = `@ 3600 SOA ${host} hostmaster 1 3600 600 1209600 300\n@ 3600 NS ${host}\n`;
      const review = await reviewManifest([{ kind: "zone", name, text }], { afterwards: () => go(to(`zone/${name}`)) });
      if (!review.plan.create) throw new Error(`Zone \`${name}\` already exists.`);
      return review;
    },
  });
}

function importZone() {
  ask({
    title: "Import zone",
    about: "If the zone already exists, the file replaces all of its records.",
    fields: { name: { label: "Zone" }, file: { label: "Zone file", type: "file" } },
    verb: "Import",
    done: ({ name }) => `Zone ${name} imported`,
    review: async ({ name, file }) => reviewManifest([{ kind: "zone", name, text: await textOf(file) }]),
  });
}

/** Windows writes UTF-16, and says so by a mark. */
async function textOf(file) {
  const bytes = new Uint8Array(await file.arrayBuffer());
  const encoding = { "255,254": "utf-16le", "254,255": "utf-16be" }[bytes.slice(0, 2)] ?? "utf-8";
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    throw new Error(`${file.name} is not valid UTF-8 or UTF-16. Save it as UTF-8 and try again.`);
  }
}

export const zone = {
  section: "names",
  manual: "guides/dns.md",
  title: ({ name }) => name,
  topic: ({ name }) => ({ object: `zone/${name}` }),

  async load({ name, query: { q } }) {
    const [zone, story] = await Promise.all([optional(read(path`zones/${name}`)), readWhy(`zone/${name}`, 5)]);
    return {
      zone,
      story,
      records:
        zone &&
        (await read(path`zones/${name}/records`, { ...pageQuery(Boolean(q)), ...(q === "@" ? { host: q } : { contains: q }) })),
    };
  },

  view({ zone, records, story }, at) {
    if (!zone) return absent(at, story);
    const may = mayWrite("zone", zone.name);
    const change = (set) =>
      set.type !== "SOA" && [
        rowButton("Edit", `${set.name} ${set.type}`, () => setRecords(zone, set)),
        rowButton("Delete", `${set.name} ${set.type}`, () => deleteRecords(zone, set)),
      ];
    const { signing } = zone;
    const side = facts({
      Serial: zone.serial,
      SOA: h("code", zone.soa),
      "Signed until": when(signing?.valid_until),
      "DS records": signing?.keys.map((key) => h("div", copyable(key.ds, h("code", key.ds)))),
    });
    return [
      heading(
        name(zone.name),
        quiet(count(zone.records, "record")),
        may && button("Set records", () => setRecords(zone)),
        revertButton("zone", zone.name),
      ),
      columns(
        [
          section(
            "Records",
            sortablePage(
              records,
              {
                ...recordCells,
                Name: (set) => name(set.name.slice(0, -zone.name.length - 2) || "@"),
                actions: may && change,
              },
              at.query.q ? "No records match the filter." : "No records yet.",
            ),
            filter("q", "Filter by name or data"),
          ),
          why(`zone/${zone.name}`, story),
        ],
        section("Zone", side),
      ),
    ];
  },
};

function setRecords(zone, old) {
  ask({
    title: `Set records in ${zone.name}`,
    about: "Replaces all records with this name and type.",
    fields: {
      name: { label: "Name", value: old?.name, hint: "For example, `www`. Use `@` for the zone apex" },
      type: { label: "Type", options: [...new Set([...TYPES, old?.type ?? "A"])], value: old?.type },
      ttl: { label: "TTL (seconds)", type: "number", min: 0, value: old?.ttl ?? 3600 },
      data: {
        label: "Data",
        type: "text area",
        rows: 3,
        value: old?.data.join("\n"),
        optional: true,
        hint: "One record per line. Leave empty to delete the records",
      },
    },
    verb: "Save",
    done: ({ name, type }) => `Saved ${name} ${type}`,
    review: (values) => reviewRecords(zone, old, [{ ...values, data: linesOf(values.data) }]),
  });
}

function deleteRecords(zone, old) {
  const what = `${old.name} ${old.type}`;
  ask({
    title: `Delete ${what}`,
    verb: "Delete",
    danger: true,
    done: `Deleted ${what}`,
    review: () => reviewRecords(zone, old, []),
  });
}

async function reviewRecords(zone, old, added) {
  // Removing the edited set first turns a new name or type into a move. If both are the same, the later entry counts.
  const records = [...(old ? [{ ...old, data: [] }] : []), ...added];
  const route = path`zones/${zone.name}/records`;
  const readPlan = () => send("POST", `${route}/plan`, { body: { records } });
  const { changes, notes } = await readPlan();
  if (!changes.length) return { view: empty("No changes.") };
  const edited = old && changes.find(({ before }) => before?.name === old.name && before.type === old.type);
  const isOutdated = edited && JSON.stringify(edited.before) !== JSON.stringify(old);
  // Planned again, because changes to other records of the zone must not get in the way.
  async function apply() {
    const current = await readPlan();
    checkUnchanged(changes, current.changes);
    await write("POST", route, { records: current.records }, { expect: current.modified });
  }
  const view = [
    isOutdated && overwriteWarning(`\`${old.name} ${old.type}\``),
    changeList(changes.map(recordChange)),
    notes.map((note) => notice("fair", prose(note))),
  ];
  return { view, apply };
}

function recordChange({ before, after }) {
  const set = after ?? before;
  const fields = [
    { field: "data", from: before?.data.join(", "), to: after?.data.join(", ") },
    { field: "ttl", from: before?.ttl, to: after?.ttl },
  ];
  return {
    how: before ? (after ? "changed" : "removed") : "added",
    title: name(`${set.name} ${set.type}`),
    fields: fields.filter(({ from, to }) => from !== to),
  };
}

export const service = {
  section: "names",
  manual: "guides/service-discovery.md",
  title: ({ name }) => name,
  topic: () => ({ area: "catalog" }),

  async load(at) {
    const [name] = at.name.split("/");
    const [service, story] = await Promise.all([optional(read(path`services/${name}`)), readWhy(`service/${name}`)]);
    return {
      service,
      story,
      instances: service && (await read(path`services/${name}/instances`, pageQuery(Boolean(at.query.q)))),
    };
  },

  view({ service, instances, story }, at) {
    if (!service) return absent(at, story);
    function maintain({ instance, maintenance }) {
      const verb = maintenance ? "Enable" : "Disable";
      const apply = () => write("POST", path`services/${service.name}/instances/${instance}/maintenance`, { on: !maintenance });
      const about = maintenance
        ? "Ends maintenance. DNS responses include the instance again while it is healthy."
        : "Puts the instance in maintenance. DNS responses omit it until you enable it again.";
      return rowButton(verb, instance, () =>
        ask({ title: `${verb} ${instance}`, about, verb, done: `${verb}d ${instance}`, apply }),
      );
    }
    const { q = "" } = at.query;
    const addressOf = ({ spec }) => `${spec.address}:${spec.port}`;
    const matches = (one) =>
      [one.instance, addressOf(one), one.health, ...(one.spec.tags ?? [])].some((text) => text.includes(q));
    const list = sortablePage(
      { ...instances, items: instances.items.filter(matches) },
      {
        Instance: (one) => name(one.instance),
        State: (one) => (one.maintenance ? state("maintenance", "fair") : state(one.health, one.serving ? "well" : "bad")),
        Address: (one) => copyable(addressOf(one)),
        "Reason?": (one) => one.check_failure && name(one.check_failure),
        "Tags?": (one) => one.spec.tags?.join(", "),
        actions: mayWrite("service", service.name) && maintain,
      },
    );
    return [
      heading(name(service.name), serving(service)),
      section("Instances", list, filter("q", "Name, address, state or tag")),
      why(`service/${service.name}`, story),
    ];
  },
};
