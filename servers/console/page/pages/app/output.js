// The tabs for an app's logs and jobs.

import { h } from "../../core/dom.js";
import { change, get } from "../../core/endpoints.js";
import { to } from "../../core/place.js";
import { ask } from "../../parts/dialog.js";
import { sortable } from "../../parts/list.js";
import { log } from "../../parts/logs.js";
import { empty, rowButton, state, tabs, when } from "../../parts/widgets.js";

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

/** @type {Tab} */
export async function jobsTab({ app: { name: app }, may }) {
  const { jobs } = await get("/v1/apps/{app}/jobs", { app });
  /** @param {(typeof jobs)[number]} job */
  const run = ({ job, run }) =>
    ask({
      title: `Run ${job} now`,
      about: `\`${run}\``,
      verb: "Run",
      done: `Job ${job} started`,
      apply: () => change("post", "/v1/apps/{app}/jobs/{job}/run", { app, job }),
    });
  /** @param {(typeof jobs)[number]} job */
  function lastRun({ last }) {
    if (!last) return null;
    const tone = last.state === "succeeded" ? "well" : last.state === "failed" ? "bad" : "fair";
    return [state(last.state, tone), " ", h("a", { href: to(`app/${app}`, { tab: "logs", log: `run-${last.run}` }) }, "Log")];
  }
  return () =>
    sortable(
      "row",
      jobs,
      {
        Job: (one) => one.job,
        "Last run": lastRun,
        "Next run": (one) => when(one.next_at),
        "Queue?": ({ queue }) => queue && `${queue.waiting} waiting, ${queue.running} running, ${queue.failed} failed`,
        actions: may && ((one) => rowButton("Run", one.job, () => run(one))),
      },
      "The app has no jobs.",
    );
}
