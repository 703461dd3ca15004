// One app: its heading, its actions and its tabs.

import { h } from "../../core/dom.js";
import { change, find, get } from "../../core/endpoints.js";
import { page } from "../../core/page.js";
import { past, to } from "../../core/place.js";
import { mayWrite } from "../../core/session.js";
import { ask } from "../../parts/dialog.js";
import { readWhy, revertButton, why } from "../../parts/events.js";
import { commands } from "../../parts/output.js";
import { button, empty, heading, name, notice } from "../../parts/widgets.js";
import { condition } from "../apps.js";
import { absent } from "../timeline.js";
import { backUp, dataTab, fixFailedAddon } from "./data.js";
import { deploysTab } from "./deploys.js";
import { domainsTab } from "./domains.js";
import { jobsTab, retryFailedTasks, runFailedJob } from "./jobs.js";
import { logsTab } from "./logs.js";
import { overviewTab } from "./overview.js";
import { deploy, redeclare, rollBack, rollOut } from "./rollouts.js";
import { settingsTab } from "./settings.js";
import { variablesTab } from "./variables.js";

/**
 * What every tab knows. `may` is whether the user may change the app.
 * @typedef {{ app: Schemas["App"], rollout?: Schemas["Rollout"], urls: string[], may: boolean, at: Place }} Context
 */

/**
 * A tab reads what it needs, and returns the function that draws it.
 * @typedef {(context: Context) => Promise<() => View>} Tab
 */

/** @type {Tab} */
async function shellTab({ app, may }) {
  return () =>
    may && app.serving.active
      ? [h("p.tools.quiet", "Runs a command in a serving replica, without a TTY."), commands(app.name)]
      : empty("Commands require write access and a serving replica.");
}

/** @type {Tab} */
async function historyTab({ app }) {
  const story = await readWhy(`app/${app.name}`, 30);
  return () => why(`app/${app.name}`, story);
}

/** @type {Record<string, [title: string, tab: Tab, manual: string]>} */
const TABS = {
  "": ["Overview", overviewTab, "guides/apps.md"],
  deploys: ["Deploys", deploysTab, "guides/apps.md#releases-and-rollbacks"],
  logs: ["Logs", logsTab, "guides/debugging-apps.md#view-logs"],
  variables: ["Variables", variablesTab, "guides/apps.md#change-environment-variables-and-configuration"],
  settings: ["Settings", settingsTab, "guides/apps.md#change-environment-variables-and-configuration"],
  domains: ["Domains", domainsTab, "guides/ingress.md"],
  data: ["Add-ons and backups", dataTab, "guides/addons.md"],
  jobs: ["Jobs", jobsTab, "guides/jobs.md"],
  shell: ["Shell", shellTab, "guides/debugging-apps.md#run-a-shell-or-a-one-off-command"],
  history: ["History", historyTab, "guides/history.md"],
};

/** @param {string} tab */
const isOffered = (tab) => Object.hasOwn(TABS, tab) && !(past() && ["logs", "shell"].includes(tab));

/** @param {Place} at */
const tabOf = ({ query: { tab = "" } }) => (isOffered(tab) ? tab : "");

/**
 * @param {string} tab
 * @returns {(data: unknown, at: Place) => void}
 */
const openTab = (tab) => (_, at) => location.replace(to(`app/${at.name}`, { tab }));

export const app = page({
  section: "apps",
  manual: (at) => TABS[tabOf(at)][2],
  title: ({ name }) => name,
  // The backups of an add-on belong to its service app.
  topic: (at) => (tabOf(at) === "data" ? { area: "apps" } : { object: `app/${at.name}` }),
  everyMs: 10_000,

  async load(at) {
    const params = { app: at.name };
    const app = await find("/v1/apps/{app}", { ...params, state: true });
    if (!app) return { story: await readWhy(`app/${at.name}`) };
    const [rollouts, addresses] = await Promise.all([
      get("/v1/apps/{app}/rollouts", { ...params, limit: 1 }),
      get("/v1/apps/{app}/addresses", params),
    ]);
    const urls = [...new Set([...(addresses.https ?? []), ...addresses.urls])].filter((url) => /^https?:\/\/[^*]+$/.test(url));
    /** @type {Context} */
    const context = { app, rollout: rollouts.items[0], urls, may: mayWrite("app", app.name), at };
    return { context, drawTab: await TABS[tabOf(at)][1](context) };
  },

  view({ context, drawTab, story }, at) {
    if (!context) return absent(at, story);
    const { app, rollout, urls, may } = context;
    const visit = urls.slice(0, 1).map((url) => h("a", { href: url, target: "_blank", rel: "noreferrer" }, url));
    const tabs = Object.entries(TABS)
      .filter(([tab]) => (tab !== "jobs" || app.spec.jobs) && isOffered(tab))
      .map(([tab, [title]]) =>
        h("a", { href: to(`app/${app.name}`, { tab }), "aria-current": tab === tabOf(at) && "page" }, title),
      );
    const isOutdated = app.needs_deploy && app.serving.active && rollout?.ended;
    return [
      heading(name(app.name), [condition(app, rollout), visit], may && actions(app), revertButton("app", app.name)),
      h("nav.subpages", { "aria-label": "App" }, tabs),
      isOutdated &&
        notice(
          "fair",
          "The running release differs from the saved configuration. ",
          may && button("Roll out", () => rollOut(app)),
        ),
      drawTab(),
    ];
  },

  fixes: {
    roll_back: ({ context }) => context && rollBack(context.app),
    deploy: ({ context }) => context && deploy(context.app),
    back_up: ({ context }) => context && backUp(context.app),
    fix_addon: (_, { name }) => fixFailedAddon(name),
    run_job: (_, { name }) => runFailedJob(name),
    retry_tasks: (_, { name }) => retryFailedTasks(name),
    view_logs: openTab("logs"),
    view_backups: openTab("data"),
    view_domains: openTab("domains"),
  },
});

/** @param {Schemas["App"]} app */
function actions(app) {
  const params = { app: app.name };
  /**
   * @param {string} verb
   * @param {Omit<Form, "title">} form
   */
  const action = (verb, form) => button(verb, () => ask({ title: `${verb} ${app.name}`, verb, ...form }));
  const canRollBack = app.running && (Boolean(app.state?.rollback_targets?.length) || app.trouble === "deploy_failed");
  return [
    button("Deploy", () => deploy(app), { class: "primary" }),
    canRollBack && button("Roll back", () => rollBack(app)),
    !app.parent &&
      !app.spec.scale &&
      action("Scale", {
        fields: { replicas: { label: "Replicas", type: "number", min: 1, value: app.spec.replicas ?? 1 } },
        done: ({ replicas }) => `Scaling ${app.name} to ${replicas}`,
        // The number of replicas takes effect without a rollout, which would also undo a rollback.
        review: ({ replicas }) => redeclare(app.name, () => ({ replicas, every_node: false })),
      }),
    app.serving.active &&
      action("Restart", {
        about: "Replaces the running replicas with new ones.",
        done: `Restarting ${app.name}`,
        apply: () => change("post", "/v1/apps/{app}/restart", params, {}),
      }),
    app.running
      ? action("Stop", {
          about: "Stops all replicas. The app's routes return 503, and its data is kept.",
          danger: true,
          done: `Stopping ${app.name}`,
          apply: () => change("post", "/v1/apps/{app}/stop", params),
        })
      : action("Start", { done: `Starting ${app.name}`, apply: () => change("post", "/v1/apps/{app}/start", params) }),
  ];
}
