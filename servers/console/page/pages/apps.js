// All apps, those that need somebody first.

import { path, readAll, write } from "../core/api.js";
import { go, to } from "../core/place.js";
import { mayWrite } from "../core/session.js";
import { number } from "../core/words.js";
import { reviewManifest } from "../parts/changes.js";
import { ask } from "../parts/dialog.js";
import { AREAS } from "../parts/events.js";
import { button, filter, heading, link, paged, state, table, when } from "../parts/widgets.js";

const RANKS = ["bad", "fair", "well", "idle"];
const GROUPS = { bad: "in trouble", fair: "changing", well: "serving", idle: "not running" };

/** The state of an app in the words of `onward app list`, and its tone. */
export function condition({ serving, spec, data, trouble, deleting, running }, step) {
  const copies = [serving.active, ...(serving.others ?? [])].filter((copy) => copy && !copy.process).length;
  if (data?.waiting_since) return [`waits for node ${data.node}`, "bad"];
  if (deleting) return ["deleting", "fair"];
  if (trouble === "crashing") return [`crashing, ${serving.crashes} times`, "bad"];
  if (step) return [`rolling out: ${step}`, "fair"];
  if (trouble === "incomplete") return ["a process is down", "bad"];
  if (trouble === "never_served") return ["deploy failed", "bad"];
  if (!running) return serving.active ? ["stopping", "fair"] : ["stopped", "idle"];
  if (!serving.active) return serving.release ? ["down", "bad"] : ["never deployed", "idle"];
  if (trouble === "unwell") return ["serving, a copy was unwell", "fair"];
  if (spec.replicas > 1 && !spec.every_node)
    return [`serving, ${copies} of ${spec.replicas}`, copies < spec.replicas ? "fair" : "well"];
  return ["serving", "well"];
}

const routes = ({ spec }) => (spec.routes ?? []).map(({ host, path = "" }) => host + path.replace(/\/$/, ""));

export const apps = {
  section: "apps",
  title: () => "Apps",
  topic: () => ({ area: AREAS.apps }),

  async load() {
    const [all, rollouts] = await Promise.all([readAll("apps"), readAll("rollouts")]);
    const steps = new Map(rollouts.map(({ app, step }) => [app, step]));
    const judged = all.map((app) => ({ ...app, condition: condition(app, steps.get(app.name)) }));
    return judged.sort((a, b) => RANKS.indexOf(a.condition[1]) - RANKS.indexOf(b.condition[1]));
  },

  view(all, { query: { q = "" } }) {
    const groups = [...Map.groupBy(all, (app) => app.condition[1])].map(([tone, some]) =>
      state(`${number(some.length)} ${GROUPS[tone]}`, tone),
    );
    const found = all.filter((app) =>
      [app.name, app.condition[0], ...routes(app)].some((text) => text.includes(q.toLowerCase())),
    );
    const cells = {
      app: (app) => link("app", app.name),
      state: (app) => state(...app.condition),
      "release#": (app) => app.serving.release,
      "routes?": (app) => routes(app).slice(0, 2).join(", "),
      "declared#?": (app) => when(app.modified_at),
    };
    return [
      heading("Apps", groups, filter("q", "Name, route or state"), mayWrite("app") && button("New app", create)),
      paged("row", found, (some) =>
        table(some, cells, q ? "No app has that." : "No app is declared. `onward deploy .` deploys a folder."),
      ),
    ];
  },
};

function create() {
  ask({
    title: "New app",
    fields: {
      name: { label: "Name" },
      kind: { label: "From", options: { repository: "a git repository", image: "an image" } },
      source: { label: "Repository or image", hint: "As `https://git.example/shop.git` or `nginx:1.27`" },
      ref: { label: "Branch", optional: true, hint: "Of a repository; `main` if none is given" },
      run: { label: "Command", optional: true, hint: "It serves at `$PORT`. An image has its own" },
      port: { label: "Port of the image", type: "number", min: 1, max: 65535, optional: true },
      host: { label: "Host", optional: true, hint: "At which the ingress serves it" },
    },
    verb: "Declare and deploy",
    async review({ name, kind, source, ref, run, port, host }) {
      const from = kind === "image" ? { image: source } : { source: { repository: source, ref: ref || "main" } };
      const spec = { ...from, run, port, routes: host ? [{ host }] : [] };
      const review = await reviewManifest([{ kind: "app", name, spec }], async () => {
        await write("POST", path`apps/${name}/deploy`, {});
        go(to(`app/${name}`));
      });
      if (!review.plan.create) throw new Error(`there is an app \`${name}\` already: choose another name`);
      return review;
    },
  });
}
