// @ts-nocheck
// All apps, those that need somebody first.

import { address, path, readAll, write } from "../core/api.js";
import { go, to } from "../core/place.js";
import { mayWrite } from "../core/session.js";
import { number, routeText, shortened } from "../core/words.js";
import { planView, reviewManifest } from "../parts/changes.js";
import { ask } from "../parts/dialog.js";
import { AREAS } from "../parts/events.js";
import { sortable } from "../parts/list.js";
import { button, filter, heading, link, prose, quiet, state, when } from "../parts/widgets.js";

const RANKS = ["bad", "fair", "well", "idle"];
const GROUPS = { bad: "failing", fair: "updating", well: "serving", idle: "not running" };
const TONES = { failing: "bad", changing: "fair", healthy: "well", inactive: "idle" };

const toneOf = (app) => TONES[app.state.severity];

/** Restarts after a crash are rollouts too, but they must not look like deploys. */
export const isDeploying = (rollout) => !rollout.ended && rollout.what.kind !== "restart";

/** The state that the server reports, and next to it the step of a deploy in progress. */
export function condition(app, rollout) {
  const own = state(app.state.text, toneOf(app));
  if (!rollout || !isDeploying(rollout)) return own;
  const step = state(`rolling out: ${rollout.step}`, "fair");
  return app.serving.release ? [own, " ", step] : step;
}

export const gitRemote = (app) => address(`../git/${app}`).href;

const routes = ({ spec }) => (spec.routes ?? []).map(routeText);

export const apps = {
  section: "apps",
  manual: "guides/apps.md",
  title: () => "Apps",
  topic: () => ({ area: AREAS.apps }),

  async load() {
    const [all, rollouts] = await Promise.all([readAll("apps", { state: true }), readAll("rollouts")]);
    const byApp = new Map(rollouts.map((rollout) => [rollout.app, rollout]));
    const listed = all.map((app) => ({ ...app, rollout: byApp.get(app.name) }));
    return listed.sort((a, b) => RANKS.indexOf(toneOf(a)) - RANKS.indexOf(toneOf(b)));
  },

  view(all, { query: { q = "" } }) {
    const groups = [...Map.groupBy(all, toneOf)].map(([tone, some]) => state(`${number(some.length)} ${GROUPS[tone]}`, tone));
    const found = all.filter((app) => [app.name, app.state.text, ...routes(app)].some((text) => text.includes(q.toLowerCase())));
    const cells = {
      App: (app) => [link("app", app.name), app.state.addon_of && quiet(" add-on of ", app.state.addon_of)],
      State: (app) => condition(app, app.rollout),
      "Reason?": (app) => app.state.reason && prose(shortened(app.state.reason.split("\n")[0])),
      "Release#": (app) => app.serving.release,
      "Routes?": (app) => routes(app).slice(0, 2).join(", "),
      "Modified#?": (app) => when(app.modified_at),
    };
    return [
      heading("Apps", groups, filter("q", "Name, route or state"), mayWrite("app") && button("New app", create)),
      sortable(
        "row",
        found,
        cells,
        q
          ? "No apps match the filter."
          : `No apps yet. Choose New app, run \`onward deploy .\` in a directory, or \`git push ${gitRemote("NAME")} main\`.`,
      ),
    ];
  },
};

export function create() {
  ask({
    title: "New app",
    about: `You can also create an app by pushing to it: \`git push ${gitRemote("NAME")} main\`.`,
    fields: {
      name: { label: "Name" },
      kind: { label: "Source", options: { repository: "Git repository", image: "Container image" } },
      source: { label: "Repository or image", hint: "For example, `https://git.example/shop.git` or `nginx:1.27`" },
      ref: { label: "Branch", optional: true, hint: "For repositories only. Default: `main`" },
      run: { label: "Command", optional: true, hint: "Must listen on `$PORT`. Detected by default" },
      login: { label: "Login secret", optional: true, hint: "For a private repository: a secret with `https://USER:TOKEN@HOST`" },
      port: { label: "Container port", type: "number", min: 1, max: 65535, optional: true },
      host: { label: "Host", optional: true, hint: "The host name that the ingress routes to this app" },
    },
    verb: "Create and deploy",
    done: ({ name }) => `App ${name} created, and its deploy started`,
    async review({ name, kind, source, ref, run, login, port, host }) {
      const repository = { source: { repository: source, ref: ref || "main" }, detect: true, login_secret: login || undefined };
      const from = kind === "image" ? { image: source } : repository;
      const spec = { ...from, run, port, routes: host ? [{ host }] : [] };
      const afterwards = async () => {
        await write("POST", path`apps/${name}/deploy`, {});
        go(to(`app/${name}`));
      };
      const review = await reviewManifest([{ kind: "app", name, spec }], { afterwards });
      if (!review.plan.create) throw new Error(`App \`${name}\` already exists. Choose another name.`);
      // The defaults would bury what was typed.
      const [step] = review.plan.steps;
      const typed = Object.entries(step.after.spec).filter(([field]) => spec[field]?.length !== 0 && spec[field] != null);
      return { ...review, view: planView({ ...review.plan, steps: [{ ...step, after: { spec: Object.fromEntries(typed) } }] }) };
    },
  });
}
