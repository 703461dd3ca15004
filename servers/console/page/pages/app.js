// One app: what serves, the rollout that is under way, its log, and what can be done to it.

import { optional, path, read, write } from "../core/api.js";
import { h } from "../core/dom.js";
import { past } from "../core/place.js";
import { mayWrite } from "../core/session.js";
import { commit, moment, shortened } from "../core/words.js";
import { reviewManifest } from "../parts/changes.js";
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
    const [app, story] = await Promise.all([optional(read(path`apps/${name}`)), readWhy(`app/${name}`)]);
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
      state(...condition(app, rollout && !rollout.ended && rollout.step)),
      urls.slice(0, 2).map((url) => h("a", { href: url, target: "_blank", rel: "noreferrer" }, url)),
    ];
    const rollOut =
      may &&
      button("Roll out", () =>
        ask({ title: `Roll out ${app.name} as it is declared`, verb: "Roll out", apply: () => release(app) }),
      );
    const main = [
      rollout && progress(rollout, may),
      rollout && !past() && output(app, rollout, at.query.log),
      may && app.serving.active && section("Command", commands(app.name)),
      why(`app/${app.name}`, story),
    ];
    return [
      heading(name(app.name), about, may && actions(app, releases), revertButton("app", app.name)),
      app.needs_deploy &&
        app.serving.active &&
        rollout?.ended &&
        notice("fair", "What serves is not what is declared. ", rollOut),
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
  const cancel = () =>
    ask({
      title: `Cancel rollout ${rollout.rollout}`,
      about: "What serves goes on serving.",
      verb: "Cancel the rollout",
      apply: () => order(app, "cancel"),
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
          prose(reason),
          rollout.next_attempt_at && `; again at ${moment(rollout.next_attempt_at)}`,
        ),
    ],
    may && !ended && button("Cancel", cancel, { class: "plain" }),
  );
}

function output(app, rollout, chosen) {
  const build = rollout?.build;
  const choices = {
    "": "copies",
    ...(build && { build: `build ${build}` }),
    ...(app.spec.log_requests && { requests: "requests" }),
    previous: "last ended",
  };
  // While there is nothing else to see, the build is shown by itself.
  const isBuilding = build && !chosen && (rollout.step === "building" || (rollout.step === "failed" && !rollout.release));
  const which = { build: build && { build }, requests: { requests: true }, previous: { previous: true } }[
    isBuilding ? "build" : chosen
  ];
  return section("Log", log(app.name, which ?? {}), isBuilding ? quiet(`build ${build}`) : tabs("log", choices));
}

function copies({ serving }) {
  const all = [serving.active, ...(serving.others ?? [])].filter(Boolean);
  const cells = {
    copy: (one) => `${one.process ?? "web"}.${one.instance}`,
    "release#": (one) => one.release,
    "node#": (one) => one.node,
  };
  return section("Copies", [
    table(all.slice(0, LISTED_MAX), cells, "None serves."),
    all.length > LISTED_MAX && quiet(`and ${all.length - LISTED_MAX} more`),
  ]);
}

function rollBack(app, release) {
  const about = release
    ? `Release ${release} serves again, with its code and its settings.`
    : "The release before serves again, with its code and its settings.";
  ask({ title: `Roll back ${app.name}`, about, verb: "Roll back", apply: () => order(app.name, "rollback", { release }) });
}

function releaseList(app, releases, may) {
  const serves = (one) => one.release === app.serving.release;
  const list = table(
    releases,
    {
      release: (one) => [one.release, serves(one) && quiet(" serves")],
      source: (one) => h("code", commit(one.commit)),
      made: (one) => when(one.created_at),
      actions:
        may && ((one) => !serves(one) && rowButton("Roll back", `to release ${one.release}`, () => rollBack(app, one.release))),
    },
    "It was never deployed.",
  );
  return section("Releases", list);
}

/** Reviews a change of the declaration as it is at that moment, and rolls it out if the app runs. */
async function redeclare(name, change) {
  const app = await read(path`apps/${name}`);
  const spec = { ...app.spec, image: undefined, archive: undefined, ...change(app.spec) };
  const rollOut = (plan) => app.running && app.serving.release && plan.steps.some((step) => step.needs_deploy) && release(app);
  return reviewManifest([{ kind: "app", name, spec }], rollOut);
}

function variables(app, may) {
  const { env = {}, secrets = {} } = app.spec;
  const canChange = may && !app.parent;
  const set = (variable) =>
    ask({
      title: `Set a variable of ${app.name}`,
      fields: {
        variable: { label: "Name", value: variable },
        value: { label: "Value", value: variable && env[variable], optional: true },
      },
      verb: "Apply and roll out",
      review: ({ variable, value }) => redeclare(app.name, (spec) => ({ env: { ...spec.env, [variable]: value } })),
    });
  const remove = (variable) =>
    ask({
      title: `Remove ${variable}`,
      verb: "Apply and roll out",
      review: () => redeclare(app.name, (spec) => ({ env: { ...spec.env, [variable]: undefined } })),
    });
  // Variables have passwords, and this page is on screens all day: values are only in the form.
  const list = table([...Object.keys(env), ...Object.keys(secrets)].slice(0, 40), {
    name: (one) => [name(one), Object.hasOwn(secrets, one) && quiet(" from ", link("secret", secrets[one]))],
    actions:
      canChange &&
      ((one) => Object.hasOwn(env, one) && [rowButton("Edit", one, () => set(one)), rowButton("Remove", one, () => remove(one))]),
  });
  return section("Variables", list, canChange && button("Set a variable", () => set(), { class: "plain" }));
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
    job: (one) => one.job,
    last: ({ last }) => last && state(last.state, { succeeded: "well", failed: "bad" }[last.state] ?? "fair"),
    next: (one) => when(one.next_at),
    actions: may && ((one) => rowButton("Run", one.job, () => run(one))),
  });
  return section("Jobs", list);
}

function declaration({ spec, data, parent, children = [], expires }) {
  const known = facts({
    source: name(shortened(spec.image ?? spec.archive ?? `${spec.source.repository} ${spec.source.ref}`, 200)),
    build: spec.build && h("code", shortened(spec.build, 200)),
    run: spec.run && h("code", shortened(spec.run, 200)),
    copies: spec.every_node ? "one on every node" : (spec.replicas ?? 1),
    data: data && `on node ${data.node}`,
    "part of": parent && link("app", parent),
    "beside it": children.slice(0, LISTED_MAX).map((child) => h("div", link("app", child))),
    ends: when(expires),
  });
  return section("Declared", known);
}

function actions(app, releases) {
  const act = (text, form, attributes) =>
    button(text, () => ask({ title: `${text} ${app.name}`, verb: text, ...form }), attributes);
  const ref = { label: "Branch, tag or commit", optional: true, hint: `\`${app.spec.source.ref}\` if none is given` };
  const replicas = { label: "Copies", type: "number", min: 1, value: app.spec.replicas ?? 1 };
  const deploy = {
    about: "The newest source is built and started; what serves goes on until that is well.",
    fields: app.spec.image || app.spec.archive ? {} : { ref },
    apply: ({ ref }) => order(app.name, "deploy", { ref: ref || undefined }),
  };
  return [
    act("Deploy", deploy, { class: "primary" }),
    releases.length > 1 && button("Roll back", () => rollBack(app)),
    !app.parent && act("Scale", { fields: { replicas }, review: (change) => redeclare(app.name, () => change) }),
    app.serving.active &&
      act("Restart", { about: "New copies replace those that serve.", apply: () => order(app.name, "restart") }),
    app.running
      ? act("Stop", {
          about: "All copies end, and its routes answer 503. Its data stay.",
          danger: true,
          apply: () => order(app.name, "stop"),
        })
      : act("Start", { apply: () => order(app.name, "start") }),
  ];
}
