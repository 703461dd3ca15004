// @ts-nocheck
// The settings of the site, a section at a time.

import { read, send } from "../core/api.js";
import { h } from "../core/dom.js";
import { mayWrite } from "../core/session.js";
import { shortened } from "../core/words.js";
import { overwriteWarning, reviewManifest } from "../parts/changes.js";
import { ask } from "../parts/dialog.js";
import { readWhy, revertButton, why } from "../parts/events.js";
import { sortable } from "../parts/list.js";
import { filter, heading, notice, prose, quiet, rowButton, tabs } from "../parts/widgets.js";

const sectionOf = ({ name }) => name.split(".")[0];
const text = (value) => (typeof value === "string" ? value : JSON.stringify(value));

export const settings = {
  section: "settings",
  manual: "guides/configuration.md",
  title: () => "Settings",
  topic: () => ({ area: "settings" }),

  async load() {
    const [site, story] = await Promise.all([read("settings"), readWhy("settings", 5)]);
    return { site, story };
  },

  view({ site, story }, { query }) {
    const all = site.settings.filter((setting) => setting.lives === "site");
    const sections = Object.fromEntries(all.map((setting) => [sectionOf(setting), sectionOf(setting)]));
    const hasText = (setting) => `${setting.name} ${setting.about}`.toLowerCase().includes(query.q.toLowerCase());
    const isChosen = (setting) => (query.section ? sectionOf(setting) === query.section : query.q || setting.value != null);
    const shown = all.filter((setting) => isChosen(setting) && (!query.q || hasText(setting)));
    const overriding = ({ name }) =>
      site.servers.filter((server) => Object.hasOwn(server.overrides, name)).map((server) => server.node);
    const cells = {
      Setting: (one) => h("span.word", one.name),
      Value: (one) =>
        h("div.value", [
          one.value == null
            ? quiet(one.default == null ? (one.unset ?? "none") : text(one.default))
            : h("code", shortened(text(one.value), 300)),
          overriding(one).length > 0 &&
            h("div.quiet", `Overridden in the configuration file on node ${overriding(one).join(", ")}`),
        ]),
      "Description?": (one) => quiet(prose(about(one))),
      actions: mayWrite("settings") && ((one) => rowButton("Edit", one.name, () => change(one))),
    };
    return [
      heading("Settings", quiet("Site settings apply to all nodes"), filter("q", "Search settings"), revertButton("settings")),
      site.alarms.map((alarm) => notice("bad", prose(alarm))),
      site.reverted && notice("bad", `Node ${site.reverted.node} reverted the last change: `, prose(site.reverted.reason)),
      h("div.tools", tabs("section", { "": query.q ? "All" : "Changed", ...sections })),
      sortable(
        "row",
        shown,
        cells,
        query.q ? "No settings match." : "All settings are at their defaults. Choose a section, or search.",
      ),
      why("settings", story),
    ];
  },

  fixes: {
    edit({ site }, { query }) {
      const setting = site.settings.find(({ name }) => name === query.q);
      if (setting) change(setting);
    },
  },
};

/** Without the targets of Markdown's links, which are pages of the manual. */
const about = (setting) => setting.about.replace(/\[([^\]]+)\]\([^)]*\)/g, "$1");

function change(setting) {
  const { name, kind, value } = setting;
  const hint = {
    list: 'A JSON array, such as `["a", "b"]`',
    table: "JSON, or a TOML inline table",
    number: "A number",
  }[kind];
  const field = {
    label: "Value",
    value: value == null ? "" : text(value),
    optional: true,
    ...(kind === "boolean"
      ? { options: { "": "Default", true: "true", false: "false" } }
      : { hint: [hint, "Leave empty to use the default"].filter(Boolean).join(". ") }),
  };
  ask({
    title: name,
    about: about(setting),
    fields: { typed: { ...field, type: ["list", "table"].includes(kind) ? "text area" : "text" } },
    verb: "Apply",
    done: `Saved ${name}`,
    async review({ typed }) {
      const { current, view, apply } = await reviewSettings({ [name]: parsed(kind, typed) });
      const isOutdated = apply && text(current[name] ?? null) !== text(value);
      return { view: [isOutdated && overwriteWarning(`\`${name}\``), view], apply };
    },
  });
}

/** Reviews a change of some settings. `current` has those that are set now. */
export async function reviewSettings(changes) {
  const site = await send("GET", "settings");
  const current = Object.fromEntries(site.settings.filter((one) => one.value != null).map((one) => [one.name, one.value]));
  return { current, ...(await reviewManifest([{ ...current, ...changes, kind: "settings" }], { readAt: site.revision })) };
}

/** What is not JSON is sent as text: the server accepts that for a table in TOML or a list of one item, and refuses it otherwise. */
function parsed(kind, typed) {
  const trimmed = typed.trim();
  if (trimmed === "") return null;
  if (kind === "text") return trimmed;
  try {
    return JSON.parse(trimmed);
  } catch (error) {
    if (kind === "list" && /^\[\s*["'{]/.test(trimmed)) throw new Error(`The list is not valid JSON: ${error.message}`);
    return trimmed;
  }
}
