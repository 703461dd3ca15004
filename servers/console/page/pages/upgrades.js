// The last upgrade of Onward itself, node by node.

import { h } from "../core/dom.js";
import { call, change, get } from "../core/endpoints.js";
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

  async load() {
    const [last, cluster] = await Promise.all([get("/v1/cluster/upgrade", { optional: true }), call("get", "/v1/cluster")]);
    return { upgrade: last.phase ? last : null, cluster };
  },

  view({ upgrade, cluster: { feature_level, feature_level_max, members } }) {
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

  fixes: { resume: ({ upgrade }) => upgrade && resume(upgrade) },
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
          Node: (one) => link("node", one.node, one.kind === "server" ? `server ${one.node}` : one.name),
          "Kind?": (one) => one.kind,
          State: (one) => progress(one.state),
          Error: (one) => one.error && prose(one.error),
          "Since#?": (one) => when(one.since),
        },
      ),
    ),
  ];
}

/**
 * @param {Schemas["Upgrade"]} upgrade
 * @param {string} verb
 * @param {"resume" | "confirm" | "rollback"} step
 * @param {Omit<Form, "title">} form
 */
const proceed = ({ version }, verb, step, form) =>
  ask({ title: `${verb}: upgrade to ${version}`, verb, apply: () => change("post", `/v1/cluster/upgrade/${step}`), ...form });

/** @param {Schemas["Upgrade"]} upgrade */
const resume = (upgrade) =>
  proceed(upgrade, "Resume", "resume", { about: "Retries what failed, and continues the upgrade.", done: "Upgrade resumed" });

/** @param {Schemas["Upgrade"]} upgrade */
function actions(upgrade) {
  const { phase } = upgrade;
  return [
    phase === "failed" && button("Resume", () => resume(upgrade)),
    phase === "upgraded" &&
      button("Confirm", () =>
        proceed(upgrade, "Confirm", "confirm", {
          about: "Raises the feature level. After that, the upgrade cannot be rolled back.",
          danger: true,
          done: "Upgrade confirmed",
        }),
      ),
    ["upgrading", "upgraded", "failed"].includes(phase) &&
      button("Roll back", () =>
        proceed(upgrade, "Roll back", "rollback", {
          about: "Restarts every upgraded node with its previous release.",
          danger: true,
          done: "Rollback of the upgrade started",
        }),
      ),
  ];
}
