// The deploys of an app, and one of them with its steps and its build log.

import { now } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { call, change, find, get } from "../../core/endpoints.js";
import { past, to } from "../../core/place.js";
import { actor, commit, duration, moment } from "../../core/words.js";
import { copyable } from "../../parts/copy.js";
import { ask } from "../../parts/dialog.js";
import { numeric, sortable } from "../../parts/list.js";
import { log } from "../../parts/logs.js";
import { button, empty, facts, name, notice, prose, quiet, rowButton, section, state, when } from "../../parts/widgets.js";
import { describeChange, describeCommit } from "./commits.js";
import { rollBack } from "./rollouts.js";

/** @import { Context, Tab } from "./index.js" */

const STEPS = ["queued", "fetching", "building", "starting", "checking", "switching", "draining", "done"];
/** @type {Record<string, Tone>} */
const ENDS = { done: "well", failed: "bad", superseded: "idle" };

/**
 * A deploy has no release until its build has succeeded.
 * @param {Schemas["DeploySummary"]} deploy
 */
function titleOf({ kind, release, rollout }) {
  if (!release) return `Rollout ${rollout}`;
  return `${kind === "rollback" ? "Rollback to" : "Release"} ${release}`;
}

/** @type {Tab} */
export async function deploysTab(context) {
  const { app, at } = context;
  const number = /^\d+$/.test(at.query.rollout ?? "") && at.query.rollout;
  const [{ items }, rollout] = await Promise.all([
    get("/v1/apps/{app}/deploys", { app: app.name }),
    number ? find("/v1/apps/{app}/rollouts/{number}", { app: app.name, number }) : null,
  ]);
  if (!number) return () => deployList(context, items);
  if (!rollout) return () => empty(`Rollout ${number} does not exist or is no longer retained.`);
  const deploy = items.find((one) => one.rollout === rollout.rollout);
  const build = deploy?.build;
  return () => [
    progress(context, rollout, deploy),
    build && !past() && section(`Build ${build}`, log({ app: app.name, build }, "tall")),
  ];
}

/**
 * @param {Context} context
 * @param {Schemas["DeploySummary"][]} deploys
 * @returns {View}
 */
export function deployList({ app, may }, deploys) {
  const serving = app.serving.active && deploys.find((one) => one.step === "done" && one.release === app.serving.release);
  /** @param {Schemas["DeploySummary"]} deploy */
  function rollBackButton({ release, step }) {
    const isTarget = app.running && step === "done" && release && app.state?.rollback_targets?.includes(release);
    return isTarget && rowButton("Roll back", `to release ${release}`, () => rollBack(app, release));
  }
  const list = sortable(
    "row",
    deploys,
    {
      Deploy: {
        show: (one) =>
          h(
            "span.word",
            h("a.name", { href: to(`app/${app.name}`, { tab: "deploys", rollout: one.rollout }) }, titleOf(one)),
            one === serving && quiet(" (active)"),
          ),
        by: ({ rollout }) => rollout,
      },
      Outcome: ({ step }) => state(step === "done" ? "succeeded" : step, ENDS[step] ?? "fair"),
      Change: { show: describeChange, by: (one) => one.subject },
      "Duration#?": numeric((one) => one.duration_ms, duration),
      "Started#?": (one) => when(one.requested_at),
      actions: may && rollBackButton,
    },
    "No deploys yet.",
  );
  return h("div.deploys", list);
}

/**
 * The steps of a rollout, and why it failed.
 * @param {Context} context
 * @param {Schemas["Rollout"]} rollout
 * @param {Schemas["DeploySummary"]} [deploy] Missing for a restart.
 * @returns {View}
 */
export function progress({ may }, rollout, deploy) {
  const { step, trail, ended, reason, next_attempt_at: retry } = rollout;
  const passed = new Set([...trail.map((passage) => passage.step), "queued"]);
  const steps = ended ? [...STEPS.filter((one) => passed.has(one) && one !== step), step] : STEPS;
  /** @param {string} one */
  function stepItem(one) {
    const isCause = step === "failed" && one === steps.at(-2);
    const tone = one === step ? (ENDS[one] ?? "fair") : isCause ? "bad" : passed.has(one) ? "well" : "idle";
    return h("li", { "aria-current": one === step && "step" }, state(one, tone));
  }
  const isRetryDue = retry && (past() || Date.parse(retry) > now());
  return section(
    `Rollout ${rollout.rollout}${deploy?.release ? `: ${titleOf(deploy).toLowerCase()}` : ""}`,
    [
      h("ol.progress", steps.map(stepItem)),
      reason &&
        step !== "done" &&
        notice(
          step === "superseded" ? "fair" : "bad",
          h("span.reason", prose(reason)),
          isRetryDue && `; retrying at ${moment(retry)}`,
        ),
      facts({
        Commit: deploy?.commit && [
          copyable(deploy.commit, h("code", commit(deploy.commit))),
          describeCommit({ ...deploy, commit: null }),
        ],
        Changed: deploy?.changed?.join(", "),
        Requested: [
          `${rollout.what.kind} by `,
          name(actor(rollout.requested_by)),
          ", ",
          when(rollout.requested_at),
          deploy?.duration_ms != null && ["; took ", h("span.word", duration(deploy.duration_ms))],
        ],
      }),
    ],
    may && !ended && button("Cancel", () => cancel(rollout), { class: "plain" }),
  );
}

/** @param {Schemas["Rollout"]} rollout */
function cancel({ app, rollout }) {
  ask({
    title: `Cancel rollout ${rollout}`,
    about: "The current release keeps serving.",
    verb: "Cancel rollout",
    done: `Rollout ${rollout} canceled`,
    async apply() {
      const { serving } = await call("get", "/v1/apps/{app}", { app });
      if (serving.rollout !== rollout) throw new Error(`Rollout ${rollout} has already ended. Nothing was canceled.`);
      await change("post", "/v1/apps/{app}/cancel", { app });
    },
  });
}
