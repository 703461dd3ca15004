// The tab for an app's logs.

import { h } from "../../core/dom.js";
import { log } from "../../parts/logs.js";
import { empty, tabs } from "../../parts/widgets.js";

/** @import { Tab } from "./index.js" */

/** @type {Tab} */
export async function logsTab({ app, rollout, at }) {
  if (!rollout) return () => empty("The app has no logs until it is deployed.");
  const { build } = rollout;
  const chosen = at.query.log ?? "";
  const run = Number(chosen.match(/^run-(\d+)$/)?.[1]);
  const choices = {
    "": "Replicas",
    previous: "Previous replica",
    ...(build && { build: `Build ${build}` }),
    ...(app.spec.log_requests && { requests: "Requests" }),
    ...(run > 0 && { [chosen]: `Job run ${run}` }),
  };
  const source = {
    app: app.name,
    ...(chosen === "previous" && { previous: true }),
    ...(chosen === "requests" && { requests: true }),
    ...(chosen === "build" && build && { build }),
    ...(run > 0 && { run }),
  };
  return () => [h("div.tools", tabs("log", choices)), log(source, "tall")];
}
