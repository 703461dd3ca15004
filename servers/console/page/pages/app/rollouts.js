// The dialogs that start a rollout. Each shows how the result differs from the current release.

import { h } from "../../core/dom.js";
import { call, change } from "../../core/endpoints.js";
import { commit } from "../../core/words.js";
import { changeList, checkUnchanged, reviewManifest, veiled } from "../../parts/changes.js";
import { ask } from "../../parts/dialog.js";
import { facts, notice, prose } from "../../parts/widgets.js";
import { describeCommit } from "./commits.js";

/** @typedef {Schemas["App"]} App */

/** @param {Params<"get", "/v1/apps/{app}/rollout-plan">} params */
async function readPlan(params) {
  const { from, to, fields, restores_configuration } = await call("get", "/v1/apps/{app}/rollout-plan", params);
  return { from, to, fields, restores_configuration };
}

/**
 * @param {string} title
 * @param {Schemas["Difference"][]} fields
 */
const differences = (title, fields) => changeList([{ how: "changed", title, fields: veiled(fields) }]);

/** @param {App} app */
const supersedes = ({ serving }) =>
  serving.rollout && notice("fair", `This supersedes rollout ${serving.rollout}, which is in progress.`);

/** @param {string} app */
export const release = (app) => change("post", "/v1/apps/{app}/release", { app }, {});

/**
 * A deploy applies the whole declaration, including what a rollback took back.
 * @param {string} app
 * @param {() => Promise<unknown>} start
 * @returns {Promise<Review & { current: App }>}
 */
export async function reviewDeploy(app, start) {
  const [plan, current] = await Promise.all([readPlan({ app }), call("get", "/v1/apps/{app}", { app })]);
  const unchanged = plan.from ? `The configuration is the same as in release ${plan.from}.` : "This is the first release.";
  return {
    current,
    view: [
      plan.fields.length ? differences(`Compared with release ${plan.from}`, plan.fields) : h("p", unchanged),
      supersedes(current),
    ],
    async apply() {
      checkUnchanged(plan, await readPlan({ app }));
      await start();
    },
  };
}

/** @param {App} app */
function skipped({ name, spec, rolled_back = [] }) {
  const last = rolled_back.at(-1);
  const command = `onward deploy ${name} --ref ${spec.image ? "sha256:" : ""}${last}`;
  const text = `was rolled back and is skipped, so the code changes only if there is a newer version. To deploy it anyway, run`;
  return last && notice("fair", prose(`Version \`${commit(last)}\` ${text} \`${command}\`.`));
}

/** @param {App} app */
export function deploy({ name: app, spec }) {
  const ref = { label: "Branch, tag or commit", optional: true, hint: `Default: \`${spec.source.ref}\`` };
  ask({
    title: `Deploy ${app}`,
    about: "Builds and starts the latest source. The current release keeps serving until the new one is healthy.",
    fields: spec.image || spec.archive ? {} : { ref },
    verb: "Deploy",
    done: `Deploy of ${app} started`,
    async review({ ref }) {
      const { current, view, apply } = await reviewDeploy(app, () =>
        change("post", "/v1/apps/{app}/deploy", { app }, { ref: ref || undefined }),
      );
      return { view: [ref ? h("p", "Deploys ", h("code", ref), ".") : skipped(current), view], apply };
    },
  });
}

/** @param {App} app */
export function rollOut({ name }) {
  ask({
    title: `Roll out ${name} with its saved configuration`,
    verb: "Roll out",
    done: `Rollout of ${name} started`,
    review: () => reviewDeploy(name, () => release(name)),
  });
}

/**
 * @param {App} app
 * @param {number} [target] Defaults to the release that the server chooses.
 */
export function rollBack({ name: app }, target) {
  async function review() {
    const params = { app, rollback: true, release: target };
    const [plan, deploys] = await Promise.all([readPlan(params), call("get", "/v1/apps/{app}/deploys", { app })]);
    const { from, to, fields } = plan;
    const configuration = fields.filter(({ field }) => field !== "commit");
    /** @param {number | null | undefined} number */
    function commitOf(number) {
      const found = deploys.items.find((one) => one.release === number);
      return found ? describeCommit(found) : number && `release ${number}`;
    }
    const saved = plan.restores_configuration
      ? "The saved configuration is restored too."
      : "The saved configuration is not changed. The next deploy applies it again.";
    const view =
      from === to
        ? [h("p", `Release ${to} keeps serving, and the unfinished deploy is abandoned.`), facts({ Serving: commitOf(to) })]
        : [
            facts({ "Serving now": commitOf(from), "After the rollback": commitOf(to) }),
            differences(`Release ${to} replaces release ${from}`, configuration),
            configuration.length > 0 && h("p.quiet", saved),
          ];
    async function apply() {
      checkUnchanged(plan, await readPlan(params));
      // Naming the current release would restart it.
      await change("post", "/v1/apps/{app}/rollback", { app }, { release: from === to ? target : to });
    }
    return { view, apply };
  }
  ask({ title: `Roll back ${app}`, verb: "Roll back", done: `Rollback of ${app} started`, review });
}

/** @typedef {(spec: Schemas["AppSpec"]) => Record<string, unknown>} Edit */

/**
 * Reviews a change of the declaration as it is at that moment.
 * @param {string} name
 * @param {Edit} edit Returns the fields to replace.
 */
export async function redeclare(name, edit) {
  const app = await call("get", "/v1/apps/{app}", { app: name });
  const spec = { ...app.spec, image: undefined, archive: undefined, ...edit(app.spec) };
  return { app, spec, ...(await reviewManifest([{ kind: "app", name, spec }], { readAt: app.revision })) };
}

/**
 * Reviews a change of the declaration, and everything else that its rollout applies.
 * @param {string} name
 * @param {Edit} edit
 * @returns {Promise<Review & { app: App }>}
 */
export async function reviewChange(name, edit) {
  const { app, spec, plan, view, apply } = await redeclare(name, edit);
  if (!apply) return { app, view };
  const [step] = plan.steps;
  if (!app.running || !app.serving.release || !step.needs_deploy) {
    const why = step.needs_deploy || !app.running ? "The next deploy applies this change." : "The change needs none.";
    return { app, view: [view, h("p", `No rollout starts. ${why}`)], apply };
  }
  const pending = await readPlan({ app: name });
  /** @param {Schemas["Difference"]} difference */
  const fieldOf = ({ field }) => field;
  const own = veiled(step.fields).map(fieldOf);
  const others = veiled(pending.fields).filter((difference) => !own.includes(fieldOf(difference)));
  const warning = others.length > 0 && [
    notice("fair", "The rollout also applies earlier changes that were rolled back or are not deployed yet."),
    differences(`Compared with release ${pending.from}`, others),
  ];
  return {
    app,
    view: [view, warning, supersedes(app)],
    async apply() {
      checkUnchanged(pending, await readPlan({ app: name }));
      await change("post", "/v1/apps/{app}/release", { app: name }, { spec, expect_revision: app.modified });
    },
  };
}
