// An app's add-ons, and the backups of its data and theirs.

import { change, find, get } from "../../core/endpoints.js";
import { moment, size } from "../../core/words.js";
import { ask } from "../../parts/dialog.js";
import { numeric, sortable } from "../../parts/list.js";
import { button, code, link, notice, prose, rowButton, section, state, when } from "../../parts/widgets.js";

/** @import { Tab } from "./index.js" */

/** @type {Tab} */
export async function dataTab({ app, may }) {
  const { addons } = await get("/v1/addons", { app: app.name });
  // A managed add-on runs as an app of its own, which has the backups.
  const holders = [{ name: app.name, title: "App data" }];
  for (const { service_app: name, addon } of addons) if (name) holders.push({ name, title: addon });
  const backups = await Promise.all(holders.map(({ name }) => find("/v1/apps/{app}/backups", { app: name })));
  /** @type {Record<string, Column<Schemas["Addon"]>>} */
  const cells = {
    "Add-on": (one) => (one.service_app ? link("app", one.service_app, one.addon) : one.addon),
    State: (one) =>
      one.failure ? state(one.failure.split("\n")[0], "bad") : state(one.state, one.state === "ready" ? "well" : "fair"),
    "Server?": (one) => (one.external ? "external" : "managed"),
    "Variables?": (one) => code(one.variables.join(" ")),
    actions: may && ((one) => rowButton("Remove", one.addon, () => removeAddon(one))),
  };
  return () => [
    section("Add-ons", sortable("row", addons, cells, "No add-ons."), may && button("Add add-on", () => addAddon(app.name))),
    holders.map((holder, index) => {
      const found = backups[index];
      return found && backupList(holder, found, may && (index > 0 || Boolean(app.data)));
    }),
  ];
}

/**
 * @param {{ name: string, title: string }} holder
 * @param {Schemas["AppBackups"]} backups
 * @param {boolean} canChange
 */
function backupList(holder, { backups, backing_up, restoring, failure }, canChange) {
  /** @type {Record<string, Column<Schemas["AppBackup"]>>} */
  const cells = {
    Backup: (one) => one.backup,
    Taken: (one) => when(one.made_at),
    "Size#": numeric((one) => one.size, size),
    actions:
      canChange && ((one) => rowButton("Restore", `backup ${one.backup} of ${holder.name}`, () => restore(holder.name, one))),
  };
  return section(
    `Backups: ${holder.title}`,
    [failure && notice("bad", prose(failure)), sortable(`backups_${holder.name}`, backups, cells, "No backups yet.", 10)],
    backing_up && state("backing up", "fair"),
    restoring && state("restoring", "fair"),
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
 * @param {string} app
 * @param {Schemas["AppBackup"]} backup
 */
function restore(app, { backup, made_at }) {
  ask({
    title: `Restore backup ${backup} of ${app}`,
    about: `Replaces the data with the backup from ${moment(made_at)}. Later changes are lost, and the app is down meanwhile.`,
    verb: "Restore",
    danger: true,
    confirm: app,
    done: `Restore of ${app} started`,
    apply: () => change("post", "/v1/apps/{app}/data/restore", { app }, { backup }),
  });
}

/** @param {string} app */
function addAddon(app) {
  ask({
    title: `Add an add-on to ${app}`,
    about: "The app gets the connection details as environment variables.",
    fields: {
      addon: { label: "Type", value: "postgres", hint: "`postgres`, `mariadb`, `mongodb`, `redis`, or one of the site's own" },
    },
    verb: "Add",
    done: ({ addon }) => `Creating ${addon}`,
    apply: ({ addon }) => change("put", "/v1/apps/{app}/addons/{addon}", { app, addon }),
  });
}

/** @param {Schemas["Addon"]} addon */
function removeAddon({ app, addon }) {
  ask({
    title: `Remove ${addon} from ${app}`,
    about: "Deletes the add-on with its data and backups. This cannot be undone.",
    verb: "Remove",
    danger: true,
    confirm: app,
    done: `Removing ${addon}`,
    apply: () => change("delete", "/v1/apps/{app}/addons/{addon}", { app, addon, confirm: app }),
  });
}
