// An app's jobs, with their last runs and their queues.

import { h } from "../../core/dom.js";
import { change, get } from "../../core/endpoints.js";
import { to } from "../../core/place.js";
import { count } from "../../core/words.js";
import { ask } from "../../parts/dialog.js";
import { sortable } from "../../parts/list.js";
import { rowButton, state, when } from "../../parts/widgets.js";

/** @import { Tab } from "./index.js" */
/** @typedef {ResponseOf<"get", "/v1/apps/{app}/jobs">["jobs"][number]} Job */

/** @param {string} app */
const readJobs = async (app) => (await get("/v1/apps/{app}/jobs", { app })).jobs;

/** @type {Tab} */
export async function jobsTab({ app: { name: app }, may }) {
  const jobs = await readJobs(app);
  /** @param {Job} job */
  function lastRun({ last }) {
    if (!last) return null;
    const tone = last.state === "succeeded" ? "well" : last.state === "failed" ? "bad" : "fair";
    return [state(last.state, tone), " ", h("a", { href: to(`app/${app}`, { tab: "logs", log: `run-${last.run}` }) }, "Log")];
  }
  /** @type {Record<string, Column<Job>>} */
  const cells = {
    Job: (one) => one.job,
    "Last run": lastRun,
    "Next run": (one) => when(one.next_at),
    "Queue?": ({ queue }) => queue && `${queue.waiting} waiting, ${queue.running} running, ${queue.failed} failed`,
    actions:
      may &&
      ((one) => [
        Boolean(one.queue?.failed) && [
          rowButton("Retry tasks", one.job, () => retry(app, one)),
          rowButton("Discard tasks", one.job, () => discard(app, one)),
        ],
        rowButton("Run", one.job, () => run(app, one)),
      ]),
  };
  return () => sortable("row", jobs, cells, "The app has no jobs.");
}

/**
 * @param {string} app
 * @param {Job} job
 */
function run(app, { job, run: command }) {
  ask({
    title: `Run ${job} now`,
    about: `\`${command}\``,
    verb: "Run",
    done: `Job ${job} started`,
    apply: () => change("post", "/v1/apps/{app}/jobs/{job}/run", { app, job }),
  });
}

/**
 * @param {string} app
 * @param {Job} job
 */
function retry(app, { job, queue }) {
  ask({
    title: `Retry the failed tasks of ${job}`,
    about: `Queues ${count(queue?.failed ?? 0, "task")} again.`,
    verb: "Retry",
    done: `The failed tasks of ${job} are queued again`,
    apply: () => change("post", "/v1/apps/{app}/jobs/{job}/retry", { app, job }, {}),
  });
}

/**
 * @param {string} app
 * @param {Job} job
 */
function discard(app, { job, queue }) {
  ask({
    title: `Discard the failed tasks of ${job}`,
    about: `Removes ${count(queue?.failed ?? 0, "task")} from the queue. This cannot be undone.`,
    verb: "Discard",
    danger: true,
    done: `The failed tasks of ${job} are discarded`,
    apply: () => change("post", "/v1/apps/{app}/jobs/{job}/cancel", { app, job }, { failed: true }),
  });
}

/**
 * An alarm's link names only the app. If several jobs have the problem, the user chooses on their tab.
 * @param {(job: Job) => unknown} hasProblem
 * @param {(app: string, job: Job) => void} fix
 * @returns {(app: string) => Promise<void>}
 */
const fixJob = (hasProblem, fix) => async (app) => {
  const jobs = (await readJobs(app)).filter(hasProblem);
  if (jobs.length === 1) fix(app, jobs[0]);
  else location.replace(to(`app/${app}`, { tab: "jobs" }));
};

export const runFailedJob = fixJob((job) => job.schedule && job.last?.state === "failed", run);

export const retryFailedTasks = fixJob((job) => job.queue?.failed, retry);
