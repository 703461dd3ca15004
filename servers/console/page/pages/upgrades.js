// The last upgrade of Onward itself, node by node.

import { h } from "../core/dom.js";
import { call, change, find } from "../core/endpoints.js";
import { page } from "../core/page.js";
import { mayWrite } from "../core/session.js";
import { words } from "../core/words.js";
import { copyableCode } from "../parts/copy.js";
import { ask } from "../parts/dialog.js";
import { sortable } from "../parts/list.js";
import { usage } from "../parts/meter.js";
import { button, facts, heading, link, notice, prose, quiet, section, state, when } from "../parts/widgets.js";

const COMMAND = "onward cluster upgrade RELEASE";
/** @type {Record<string, Tone>} */
const TONES = { failed: "bad", lost: "bad", upgraded: "well", confirmed: "well", unchanged: "idle", rolled_back: "idle" };

/** @param {string} name */
const progress = (name) => state(words(name), TONES[name] ?? "fair");

export const upgrades = page({
  section: "upgrades",
  manual: "guides/upgrade.md",
  title: () => "Upgrades",
  topic: () => ({ area: "system" }),
  everyMs: 5000,

  load: () => Promise.all([find("/v1/cluster/upgrade"), call("get", "/v1/cluster")]),

  view([upgrade, { feature_level, feature_level_max, members }]) {
    const levels = members.map((member) => `server ${member.id}: ${member.feature_level_max ?? "unknown"}`);
    const isUniform = members.every((member) => (member.feature_level_max ?? feature_level_max) === feature_level_max);
    return [
      heading(
        "Upgrades",
        upgrade ? progress(upgrade.phase) : quiet("No upgrade has been run"),
        upgrade && mayWrite("cluster") && actions(upgrade),
      ),
      upgrade && details(upgrade),
      section("Feature level", facts({ "In use": feature_level, Supported: isUniform ? feature_level_max : levels.join(", ") })),
      section("Start an upgrade", h("p", "Run ", copyableCode(COMMAND), " with the file or URL of a signed release.")),
    ];
  },
});

/** @param {Schemas["Upgrade"]} upgrade */
function details(upgrade) {
  const { version, nodes, waiting, content_error } = upgrade;
  /** @param {Schemas["UpgradeNode"]} node */
  const rank = (node) => ["bad", "fair", "idle", "well"].indexOf(TONES[node.state] ?? "fair");
  return [
    [waiting, content_error].map((text) => text && notice("fair", prose(text))),
    section(
      `Upgrade to ${version}`,
      facts({
        Started: [when(upgrade.started_at), upgrade.automatic && ", automatically"],
        "Nodes upgraded": usage(nodes.filter((node) => node.state === "upgraded").length, nodes.length),
        "Manifest and boot assets": upgrade.content,
      }),
    ),
    section(
      "Nodes",
      sortable(
        "row",
        nodes.toSorted((a, b) => rank(a) - rank(b)),
        {
          Node: (one) => link("node", one.node, one.name),
          "Kind?": (one) => one.kind,
          State: (one) => progress(one.state),
          Error: (one) => one.error && prose(one.error),
          "Since#?": (one) => when(one.since),
        },
      ),
    ),
  ];
}

/** @param {Schemas["Upgrade"]} upgrade */
function actions({ phase, version }) {
  /**
   * @param {string} verb
   * @param {"resume" | "confirm" | "rollback"} step
   * @param {Omit<Form, "title">} form
   */
  const action = (verb, step, form) =>
    button(verb, () =>
      ask({ title: `${verb}: upgrade to ${version}`, verb, apply: () => change("post", `/v1/cluster/upgrade/${step}`), ...form }),
    );
  return [
    phase === "failed" &&
      action("Resume", "resume", { about: "Retries the failed node, and continues with the others.", done: "Upgrade resumed" }),
    phase === "upgraded" &&
      action("Confirm", "confirm", {
        about: "Raises the feature level. After that, the upgrade cannot be rolled back.",
        danger: true,
        done: "Upgrade confirmed",
      }),
    ["upgrading", "upgraded", "failed"].includes(phase) &&
      action("Roll back", "rollback", {
        about: "Restarts every upgraded node with its previous release.",
        danger: true,
        done: "Rollback of the upgrade started",
      }),
  ];
}
