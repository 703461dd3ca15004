// An app's add-ons, and the backups of its data and theirs.

import { pause } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { change, find, get } from "../../core/endpoints.js";
import { to } from "../../core/place.js";
import { moment, size } from "../../core/words.js";
import { ask } from "../../parts/dialog.js";
import { readWhy } from "../../parts/events.js";
import { numeric, sortable } from "../../parts/list.js";
import { button, code, link, notice, prose, rowButton, section, state, when } from "../../parts/widgets.js";
import { redeclare, reviewDeploy } from "./rollouts.js";

/** @import { Tab } from "./index.js" */
/** @typedef {{ name: string, title: string, owner: string }} Holder The app that has the data, and the one that uses it. */

/** The leader selects a server within seconds. */
const ASSIGN_MS = 30_000;

/** @param {Schemas["Addon"]} addon */
const isRepairable = ({ failure, state }) => Boolean(failure) && state !== "removing";

/**
 * When the last restore of an app's data finished, if that is among its recent events.
 * @param {string} app
 * @returns {Promise<string | undefined>}
 */
async function restoredAt(app) {
  const story = await readWhy(`app/${app}`, 30).catch(() => null);
  /** @param {{ event: string, step?: string }} event */
  const isRestore = ({ event, step }) => event === "backups" && step === "resumed";
  return story?.items.find((/** @type {{ events: { event: string }[] }} */ entry) => entry.events.some(isRestore))?.at;
}

/** @param {Schemas["Addon"]} addon */
function addonState({ state: lifecycle, failure, health, health_reason: reason }) {
  if (failure && health !== "down") return state(prose(failure.split("\n")[0]), "bad");
  if (reason) return state(prose(`${health}: ${reason.split("\n")[0]}`), health === "down" ? "bad" : "fair");
  const shown = !health || health === "healthy" || health === "unknown" ? lifecycle : health;
  return state(shown, shown === "ready" ? "well" : "fair");
}

/** @param {Schemas["AppBackup"]} backup */
function verified({ verification }) {
  if (!verification) return undefined;
  const { outcome, details, at } = verification;
  if (outcome === "verified") return state([when(at), `: ${details}`], "well");
  return state(prose(`${outcome}: ${details}`), outcome === "skipped" ? "fair" : "bad");
}

/** @type {Tab} */
export async function dataTab({ app, may }) {
  const { addons } = await get("/v1/addons", { app: app.name, usage: true });
  // A managed add-on runs as an app of its own, which has the backups.
  const holders = [{ name: app.name, title: "app data", owner: app.name }];
  for (const { service_app: name, addon } of addons) if (name) holders.push({ name, title: addon, owner: app.name });
  const backups = await Promise.all(holders.map(({ name }) => find("/v1/apps/{app}/backups", { app: name })));
  const restores = await Promise.all(
    holders.map(({ name }, index) => (backups[index]?.backups.length ? restoredAt(name) : undefined)),
  );
  /** @type {Record<string, Column<Schemas["Addon"]>>} */
  const cells = {
    "Add-on": (one) => (one.service_app ? link("app", one.service_app, one.addon) : one.addon),
    State: addonState,
    "Server?": (one) => (one.external ? "external" : "managed"),
    "Size?": (one) => (one.size_bytes ? size(one.size_bytes) : undefined),
    "Variables?": (one) => code(one.variables.join(" ")),
    actions:
      may &&
      ((one) => [
        isRepairable(one) && rowButton("Repair", one.addon, () => repair(one)),
        rowButton("Remove", one.addon, () => removeAddon(one)),
      ]),
  };
  return () => [
    section("Add-ons", sortable("row", addons, cells, "No add-ons."), may && button("Add add-on", () => addAddon(app, addons))),
    addons.map((one) => Boolean(one.members?.length) && memberList(one, may)),
    holders.map((holder, index) => {
      const found = backups[index];
      return found && backupList(holder, found, may && (index > 0 || Boolean(app.data)), restores[index]);
    }),
  ];
}

/**
 * @param {Schemas["Addon"]} addon
 * @param {boolean} canChange
 */
function memberList({ app, addon, members = [] }, canChange) {
  /** @param {string} to */
  const switchOver = (to) =>
    ask({
      title: `Make ${to} the primary`,
      about: `The connections of ${app} are closed, and writes pause for a few seconds.`,
      verb: "Switch over",
      done: "Switchover started",
      apply: () => change("post", "/v1/apps/{app}/addons/{addon}/switchover", { app, addon }, { to }),
    });
  /** @type {Record<string, Column<Schemas["AddonMember"]>>} */
  const cells = {
    Member: (one) => (one.role === "retired" ? one.name : link("app", one.name, one.name)),
    Role: ({ role }) => state(role, role === "primary" || role === "synchronous" ? "well" : role === "unknown" ? "bad" : "fair"),
    Node: (one) => one.node,
    Lag: (one) => (typeof one.lag_bytes === "number" ? size(one.lag_bytes) : undefined),
    "Size?": (one) => (one.size_bytes ? size(one.size_bytes) : undefined),
    actions:
      canChange && ((one) => one.role === "synchronous" && rowButton("Make primary", one.name, () => switchOver(one.name))),
  };
  return section(`Members: ${addon}`, sortable(`members_${addon}`, members, cells, "No members."));
}

/**
 * @param {Holder} holder
 * @param {Schemas["AppBackups"]} backups
 * @param {boolean} canChange
 * @param {string} [restored] When the last restore finished.
 */
function backupList(holder, { backups, backing_up, restoring, failure, recoverable = [] }, canChange, restored) {
  /** @type {Record<string, Column<Schemas["AppBackup"]>>} */
  const cells = {
    Backup: (one) => one.backup,
    Taken: (one) => when(one.made_at),
    "Verified?": verified,
    "Size#": numeric((one) => one.size, size),
    actions: canChange && ((one) => rowButton("Restore", `backup ${one.backup} of ${holder.name}`, () => restore(holder, one))),
  };
  return section(
    `Backups: ${holder.title}`,
    [
      failure && notice("bad", prose(failure)),
      recoverable.map(({ from, until }) => h("p", `Recoverable to any time from ${moment(from)} until ${moment(until)}.`)),
      sortable(`backups_${holder.name}`, backups, cells, "No backups yet.", 10),
    ],
    backing_up && state("backing up", "fair"),
    restoring ? state("restoring", "fair") : restored && !failure && state(["restored ", when(restored)], "well"),
    canChange && recoverable.length > 0 && button("Restore to a time", () => recover(holder)),
    canChange && button("Back up now", () => backUp(holder), { "aria-label": `Back up ${holder.name}` }),
  );
}

/** @param {{ name: string }} app */
export function backUp({ name: app }) {
  ask({
    title: `Back up the data of ${app}`,
    verb: "Back up",
    done: `Backup of ${app} started`,
    apply: () => change("post", "/v1/apps/{app}/backups", { app }),
  });
}

/**
 * @param {Holder} holder
 * @param {Schemas["AppBackup"]} backup
 */
function restore({ name: app, title, owner }, { backup, made_at }) {
  const down = app === owner ? app : title;
  ask({
    title: `Restore backup ${backup}: ${title} of ${owner}`,
    about: `Replaces the data with the backup from ${moment(made_at)}. The present data is kept, and ${down} may be down meanwhile.`,
    verb: "Restore",
    danger: true,
    confirm: owner,
    done: `Restore of ${title} started`,
    apply: () => change("post", "/v1/apps/{app}/data/restore", { app }, { backup }),
  });
}

/** @param {Holder} holder */
function recover({ name: app, title, owner }) {
  const hint = "In your time zone. Leave it blank for the last archived write";
  ask({
    title: `Restore ${title} of ${owner} to a time`,
    about: `Replaces the data, and empties unlogged tables. The present data is kept, and ${title} is down meanwhile.`,
    fields: { time: { label: "Time", type: "datetime-local", step: 1, optional: true, hint } },
    verb: "Restore",
    danger: true,
    confirm: owner,
    done: `Restore of ${title} started`,
    apply: ({ time }) => change("post", "/v1/apps/{app}/data/recover", { app }, time ? { to: new Date(time).toISOString() } : {}),
  });
}

/**
 * Requests an add-on, and waits until it has a server. Without one, the type is probably mistyped, so it is removed again.
 * @param {{ app: string, addon: string }} params
 * @param {true} [deploy] Whether the servers roll out the app once the add-on is ready.
 */
async function create(params, deploy) {
  await change("put", "/v1/apps/{app}/addons/{addon}", { ...params, deploy });
  for (const start = Date.now(); Date.now() - start < ASSIGN_MS; await pause(250)) {
    const { addons } = await get("/v1/addons", { app: params.app });
    const { state, failure, database } = addons.find(({ addon }) => addon === params.addon) ?? {};
    if (database) return;
    if (failure) await change("delete", "/v1/apps/{app}/addons/{addon}", { ...params, confirm: params.app });
    if (failure || !state) throw new Error(`Cannot add ${params.addon}: ${failure ?? "it was removed meanwhile"}`);
  }
}

/** @param {Schemas["Addon"]} addon */
function repair({ app, addon }) {
  ask({
    title: `Repair ${addon} of ${app}`,
    about: "Runs the add-on's setup again. Its data is kept.",
    verb: "Repair",
    done: `Repair of ${addon} started`,
    apply: () => change("put", "/v1/apps/{app}/addons/{addon}", { app, addon }),
  });
}

/**
 * Without a database, the type is probably mistyped.
 * @param {string} app
 */
export async function fixFailedAddon(app) {
  const failed = (await get("/v1/addons", { app })).addons.filter(isRepairable);
  if (failed.length !== 1) location.replace(to(`app/${app}`, { tab: "data" }));
  else if (failed[0].database) repair(failed[0]);
  else removeAddon(failed[0]);
}

/**
 * @param {Schemas["App"]} app
 * @param {Schemas["Addon"][]} existing
 */
function addAddon({ name: app, running, serving }, existing) {
  /** @param {Values} values */
  const typeOf = ({ standard, custom }) => custom.toLowerCase() || standard;
  ask({
    title: `Add an add-on to ${app}`,
    about: "The app gets the connection details as environment variables. Creating the add-on can take a few minutes.",
    fields: {
      standard: { label: "Type", options: ["postgres", "mariadb", "mongodb", "redis", "mail"] },
      custom: { label: "Custom type", optional: true, hint: "The name of one of the site's add-on hooks. Overrides the type" },
    },
    verb: "Add",
    done: (values) => `Creating ${typeOf(values)}`,
    async review(values) {
      const params = { app, addon: typeOf(values) };
      if (existing.some((one) => one.addon === params.addon && !one.failure)) throw new Error(`${app} already has this add-on.`);
      if (!running || !serving.release) {
        return { view: h("p", `Creates ${params.addon}. The next deploy sets its variables.`), apply: () => create(params) };
      }
      const { view, apply } = await reviewDeploy(app, () => create(params, true));
      return { view: [h("p", `Creates ${params.addon}, and rolls out ${app} when it is ready.`), view], apply };
    },
  });
}

/** @param {Schemas["Addon"]} addon */
function removeAddon({ app, addon, database, failure }) {
  const isEmpty = failure && !database;
  async function apply() {
    // `needs` protects an add-on's data, and this one has none.
    if (isEmpty) {
      const review = await redeclare(app, ({ needs = [] }) => ({ needs: needs.filter((need) => need !== addon) }));
      if (review.apply) await review.apply();
    }
    await change("delete", "/v1/apps/{app}/addons/{addon}", { app, addon, confirm: app });
  }
  ask({
    title: `Remove ${addon} from ${app}`,
    about: isEmpty
      ? "The add-on was never created. This also removes it from the app's `needs`; correct `onward.yaml` if it is listed there."
      : "Deletes the add-on with its data and backups. This cannot be undone.",
    verb: "Remove",
    danger: true,
    confirm: isEmpty ? undefined : app,
    done: `Removing ${addon}`,
    apply,
  });
}
