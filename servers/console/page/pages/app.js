// One app: what serves, the rollout that is under way, its log, and what can be done to it.

import { now, optional, path, read, send, write } from "../core/api.js";
import { h } from "../core/dom.js";
import { past } from "../core/place.js";
import { mayWrite } from "../core/session.js";
import { commit, moment, shortened } from "../core/words.js";
import { changeList, checkUnchanged, overwriteWarning, reviewManifest, veiled } from "../parts/changes.js";
import { ask } from "../parts/dialog.js";
import { readWhy, revertButton, why } from "../parts/events.js";
import { commands, log } from "../parts/output.js";
import {
  button,
  columns,
  facts,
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
  tabs,
  when,
} from "../parts/widgets.js";
import { condition } from "./apps.js";
import { absent } from "./timeline.js";

const STEPS = ["queued", "fetching", "building", "starting", "checking", "switching", "draining", "done"];
const LISTED_MAX = 12;

export const app = {
  section: "apps",
  title: ({ name }) => name,
  topic: ({ name }) => ({ object: `app/${name}` }),

  async load({ name }) {
    const part = (route, query) => optional(read(path`apps/${name}/` + route, query));
    const [app, story] = await Promise.all([optional(read(path`apps/${name}`, { state: true })), readWhy(`app/${name}`)]);
    if (!app) return { story };
    const [rollouts, releases, addresses, jobs] = await Promise.all([
      part("rollouts", { limit: 1 }),
      part("releases", { limit: 6 }),
      part("addresses"),
      app.spec.jobs && part("jobs"),
    ]);
    return { app, story, rollout: rollouts?.items[0], releases: releases?.items ?? [], addresses, jobs: jobs?.jobs ?? [] };
  },

  view({ app, story, rollout, releases, addresses, jobs }, at) {
    if (!app) return absent(at, story);
    const may = mayWrite("app", app.name);
    const urls = [...(addresses?.https ?? []), ...(addresses?.urls ?? [])].filter((url) => /^https?:\/\/[^*]+$/.test(url));
    const about = [
      condition(app, rollout),
      urls.slice(0, 2).map((url) => h("a", { href: url, target: "_blank", rel: "noreferrer" }, url)),
    ];
    const rollOut =
      may &&
      button("Roll out", () =>
        ask({
          title: `Roll out ${app.name} with its saved configuration`,
          verb: "Roll out",
          review: () => reviewDeploy(app.name, () => release(app)),
        }),
      );
    const main = [
      rollout && progress(rollout, may),
      rollout && !past() && output(app, rollout, at.query.log),
      may && app.serving.active && section("Run a command", commands(app.name)),
      why(`app/${app.name}`, story),
    ];
    return [
      heading(name(app.name), about, may && actions(app), revertButton("app", app.name)),
      app.state.reason && app.state.reason !== rollout?.reason && notice("bad", h("span.reason", prose(app.state.reason))),
      app.needs_deploy &&
        app.serving.active &&
        rollout?.ended &&
        notice("fair", "The running release differs from the saved configuration. ", rollOut),
      (app.notes ?? []).map((note) => notice("fair", prose(note))),
      columns(main, [
        copies(app),
        releaseList(app, releases, may),
        variables(app, may),
        jobs.length > 0 && jobList(app, jobs, may),
        declaration(app),
      ]),
    ];
  },
};

const order = (app, verb, body = {}) =>
  write("POST", path`apps/${app}/${verb}`, ["start", "stop", "cancel"].includes(verb) ? undefined : body);
const release = (app) => order(app.name, "release");

function progress(rollout, may) {
  const { app, step, trail, ended, reason } = rollout;
  const passed = new Set([...trail.map((passage) => passage.step), "queued"]);
  const steps = [...STEPS.filter((one) => (ended ? passed.has(one) && one !== "done" : true)), ...(ended ? [step] : [])];
  const tone = (one) =>
    one !== step ? (passed.has(one) ? "well" : "idle") : ({ done: "well", failed: "bad", superseded: "idle" }[one] ?? "fair");
  const asked = [rollout.what.kind, rollout.what.ref !== rollout.commit && rollout.what.ref, commit(rollout.commit)];
  const isRetryDue = rollout.next_attempt_at && (past() || Date.parse(rollout.next_attempt_at) > now());
  const cancel = () =>
    ask({
      title: `Cancel rollout ${rollout.rollout}`,
      about: "The current release keeps serving.",
      verb: "Cancel rollout",
      async apply() {
        const { serving } = await send("GET", path`apps/${app}`);
        if (serving.rollout !== rollout.rollout)
          throw new Error(`Rollout ${rollout.rollout} has already ended. Nothing was canceled.`);
        await order(app, "cancel");
      },
    });
  return section(
    `Rollout ${rollout.rollout}`,
    [
      h(
        "ol.progress",
        [...new Set(steps)].map((one) => h("li", { "aria-current": one === step && "step" }, state(one, tone(one)))),
      ),
      h("p.quiet", `${asked.filter(Boolean).join(" ")} by `, name(rollout.requested_by), " at ", when(rollout.requested_at)),
      reason &&
        step !== "done" &&
        notice(
          step === "superseded" ? "fair" : "bad",
          h("span.reason", prose(reason)),
          isRetryDue && `; retrying at ${moment(rollout.next_attempt_at)}`,
        ),
    ],
    may && !ended && button("Cancel", cancel, { class: "plain" }),
  );
}

function output(app, rollout, chosen) {
  const build = rollout?.build;
  const choices = {
    "": "Replicas",
    ...(build && { build: `Build ${build}` }),
    ...(app.spec.log_requests && { requests: "Requests" }),
    previous: "Previous replica",
  };
  // While there is nothing else to see, the build is shown by itself.
  const isBuilding = build && !chosen && (rollout.step === "building" || (rollout.step === "failed" && !rollout.release));
  const which = { build: build && { build }, requests: { requests: true }, previous: { previous: true } }[
    isBuilding ? "build" : chosen
  ];
  return section("Logs", log(app.name, which ?? {}), isBuilding ? quiet(`Build ${build}`) : tabs("log", choices));
}

function copies({ serving }) {
  const all = [serving.active, ...(serving.others ?? [])].filter(Boolean);
  const cells = {
    Replica: (one) => `${one.process ?? "web"}.${one.instance}`,
    "Release#": (one) => one.release,
    "Node#": (one) => one.node,
  };
  return section("Replicas", [
    table(all.slice(0, LISTED_MAX), cells, "No replicas are serving."),
    all.length > LISTED_MAX && quiet(`and ${all.length - LISTED_MAX} more`),
  ]);
}

const readRolloutPlan = async (name, query) => {
  const { from, to, fields } = await send("GET", path`apps/${name}/rollout-plan`, { query });
  return { from, to, fields };
};

const rolloutChanges = (title, fields) => changeList([{ how: "changed", title, fields: veiled(fields) }]);

const supersedes = ({ serving }) =>
  serving.rollout && notice("fair", `This supersedes rollout ${serving.rollout}, which is in progress.`);

/** A deploy applies the whole declaration, including what a rollback took back. */
async function reviewDeploy(name, start) {
  const [plan, app] = await Promise.all([readRolloutPlan(name), send("GET", path`apps/${name}`)]);
  const unchanged = plan.from ? `The configuration is the same as in release ${plan.from}.` : "This is the first release.";
  return {
    view: [
      plan.fields.length ? rolloutChanges(`Compared with release ${plan.from}`, plan.fields) : h("p", unchanged),
      supersedes(app),
    ],
    async apply() {
      checkUnchanged(plan, await readRolloutPlan(name));
      await start();
    },
  };
}

function rollBack(app, release) {
  async function review() {
    const query = { rollback: true, release };
    const plan = await readRolloutPlan(app.name, query);
    const { from, to, fields } = plan;
    const changesConfiguration = fields.some(({ field }) => field !== "commit");
    const view =
      from === to
        ? h("p", `Release ${to} keeps serving, and the unfinished deploy is abandoned.`)
        : [
            rolloutChanges(`Release ${to} replaces release ${from}`, fields),
            changesConfiguration && h("p.quiet", "The saved configuration is not changed. The next deploy applies it again."),
          ];
    async function apply() {
      checkUnchanged(plan, await readRolloutPlan(app.name, query));
      // Naming the current release would restart it.
      await order(app.name, "rollback", { release: from === to ? release : to });
    }
    return { view, apply };
  }
  ask({ title: `Roll back ${app.name}`, verb: "Roll back", review });
}

function releaseList(app, releases, may) {
  const active = [app.serving.active, ...(app.serving.others ?? [])];
  const serves = (one) => active.some((copy) => copy?.release === one.release);
  const isTarget = (one) => app.running && app.state.rollback_targets?.includes(one.release);
  const list = table(
    releases,
    {
      Release: (one) => [one.release, serves(one) && quiet(" (active)")],
      Source: (one) => h("code", commit(one.commit)),
      Created: (one) => when(one.created_at),
      actions:
        may && ((one) => isTarget(one) && rowButton("Roll back", `to release ${one.release}`, () => rollBack(app, one.release))),
    },
    "No releases yet.",
  );
  return section("Releases", list);
}

/** Reviews a change of the declaration as it is at that moment. */
async function redeclare(name, change) {
  const app = await send("GET", path`apps/${name}`);
  const spec = { ...app.spec, image: undefined, archive: undefined, ...change(app.spec) };
  return { app, ...(await reviewManifest([{ kind: "app", name, spec }], { readAt: app.revision })) };
}

/** Reviews a change of variables, and everything else that its rollout applies. `undefined` removes a variable. */
async function reviewVariables(name, changes) {
  const { app, plan, view, apply } = await redeclare(name, (spec) => ({ env: { ...spec.env, ...changes } }));
  if (!apply) return { app, view };
  if (!app.running || !app.serving.release || !plan.steps[0].needs_deploy) {
    const why =
      plan.steps[0].needs_deploy || !app.running
        ? "The next deploy applies this change."
        : "The app already runs with this configuration.";
    return { app, view: [view, h("p", `No rollout starts. ${why}`)], apply };
  }
  const pending = await readRolloutPlan(name);
  const own = Object.keys(changes).map((variable) => `spec.env.${variable}`);
  const others = veiled(pending.fields).filter(({ field }) => !own.includes(field));
  const warning = others.length > 0 && [
    notice("fair", "The rollout also applies earlier changes that were rolled back or are not deployed yet."),
    rolloutChanges(`Compared with release ${pending.from}`, others),
  ];
  return {
    app,
    view: [view, warning, supersedes(app)],
    async apply() {
      checkUnchanged(pending, await readRolloutPlan(name));
      await apply();
      await release(app).catch((problem) => {
        throw new Error(`The change was saved, but the rollout did not start: ${problem.message}`);
      });
    },
  };
}

function variables(app, may) {
  const { env = {}, secrets = {} } = app.spec;
  const canChange = may && !app.parent;
  const set = (edited) =>
    ask({
      title: `Set environment variable for ${app.name}`,
      fields: {
        variable: { label: "Name", value: edited },
        value: {
          label: "Value",
          // A single-line input would drop line breaks and surrounding blanks.
          type: edited && /\n|^\s|\s$/.test(env[edited]) ? "text area" : "text",
          value: edited && env[edited],
          optional: true,
        },
      },
      verb: "Apply and roll out",
      async review({ variable, value }) {
        const changes = { ...(edited && { [edited]: undefined }), [variable]: value };
        const { app: current, view, apply } = await reviewVariables(app.name, changes);
        const changed = Object.keys(changes).find((one) => current.spec.env?.[one] !== env[one]);
        return { view: [apply && changed && overwriteWarning(`\`${changed}\``), view], apply };
      },
    });
  const remove = (variable) =>
    ask({
      title: `Remove ${variable}`,
      verb: "Apply and roll out",
      review: () => reviewVariables(app.name, { [variable]: undefined }),
    });
  // Variables have passwords, and this page is on screens all day: values are only in the form.
  const list = table([...Object.keys(env), ...Object.keys(secrets)].slice(0, 40), {
    Name: (one) => [name(one), Object.hasOwn(secrets, one) && quiet(" from ", link("secret", secrets[one]))],
    actions:
      canChange &&
      ((one) => Object.hasOwn(env, one) && [rowButton("Edit", one, () => set(one)), rowButton("Remove", one, () => remove(one))]),
  });
  return section("Environment variables", list, canChange && button("Add variable", () => set(), { class: "plain" }));
}

function jobList(app, jobs, may) {
  const run = ({ job, run }) =>
    ask({
      title: `Run ${job} now`,
      about: `\`${run}\``,
      verb: "Run",
      apply: () => write("POST", path`apps/${app.name}/jobs/${job}/run`),
    });
  const list = table(jobs.slice(0, LISTED_MAX), {
    Job: (one) => one.job,
    "Last run": ({ last }) => last && state(last.state, { succeeded: "well", failed: "bad" }[last.state] ?? "fair"),
    "Next run": (one) => when(one.next_at),
    Queue: ({ queue }) => queue && `${queue.waiting} waiting, ${queue.running} running, ${queue.failed} failed`,
    actions: may && ((one) => rowButton("Run", one.job, () => run(one))),
  });
  return section("Jobs", list);
}

function declaration({ spec, data, parent, children = [], expires, scaling }) {
  const scaled = spec.scale && `${scaling?.replicas ?? 1} (autoscaling from ${spec.scale.min} to ${spec.scale.max})`;
  const known = facts({
    Source: name(shortened(spec.image ?? spec.archive ?? `${spec.source.repository} ${spec.source.ref}`, 200)),
    Build: spec.build && h("code", shortened(spec.build, 200)),
    Run: spec.run && h("code", shortened(spec.run, 200)),
    Replicas: spec.every_node ? "one on every node" : (scaled ?? spec.replicas ?? 1),

    Data: data && `on node ${data.node}`,
    "Parent app": parent && link("app", parent),
    "Child apps": children.slice(0, LISTED_MAX).map((child) => h("div", link("app", child))),
    Expires: when(expires),
  });
  return section("Configuration", known);
}

function actions(app) {
  const act = (text, form, attributes) =>
    button(text, () => ask({ title: `${text} ${app.name}`, verb: text, ...form }), attributes);
  const ref = { label: "Branch, tag or commit", optional: true, hint: `Default: \`${app.spec.source.ref}\`` };
  const replicas = { label: "Replicas", type: "number", min: 1, value: app.spec.replicas ?? 1 };
  const deploy = {
    about: "Builds and starts the latest source. The current release keeps serving until the new one is healthy.",
    fields: app.spec.image || app.spec.archive ? {} : { ref },
    async review({ ref }) {
      const { view, apply } = await reviewDeploy(app.name, () => order(app.name, "deploy", { ref: ref || undefined }));
      return { view: [ref && h("p", "Deploys ", h("code", ref), "."), view], apply };
    },
  };
  // The number of replicas takes effect without a rollout, which would also undo a rollback.
  const scale = ({ replicas }) => redeclare(app.name, () => ({ replicas, every_node: false }));
  const canRollBack = app.running && (app.state.rollback_targets?.length > 0 || app.trouble === "deploy_failed");
  return [
    act("Deploy", deploy, { class: "primary" }),
    canRollBack && button("Roll back", () => rollBack(app)),
    !app.parent && !app.spec.scale && act("Scale", { fields: { replicas }, review: scale }),
    app.serving.active &&
      act("Restart", { about: "Replaces the running replicas with new ones.", apply: () => order(app.name, "restart") }),
    app.running
      ? act("Stop", {
          about: "Stops all replicas. The app's routes return 503, and its data is kept.",
          danger: true,
          apply: () => order(app.name, "stop"),
        })
      : act("Start", { apply: () => order(app.name, "start") }),
  ];
}
