// The scheduled backups of the cluster, and offloading to S3.

import { h } from "../core/dom.js";
import { call, get } from "../core/endpoints.js";
import { page } from "../core/page.js";
import { past, to } from "../core/place.js";
import { mayRead, mayWrite } from "../core/session.js";
import { count, duration, number, size } from "../core/words.js";
import { alarmList, alarmsOf } from "../parts/alarms.js";
import { copyable, copyableCode } from "../parts/copy.js";
import { ask } from "../parts/dialog.js";
import { usage } from "../parts/meter.js";
import { button, empty, facts, heading, notice, prose, section, state, when } from "../parts/widgets.js";
import { reviewSettings } from "./settings.js";

const COMMAND = "onward cluster backup site.backup";

export const backups = page({
  section: "backups",
  manual: "guides/backups.md#scheduled-backups",
  title: () => "Backups",
  topic: () => ({ area: "settings" }),
  everyMs: 10_000,

  async load() {
    const [{ schedule }, alarms, settings] = await Promise.all([
      call("get", "/v1/cluster/backups", { view: "leader" }),
      alarmsOf("backups"),
      mayRead("settings") ? get("/v1/settings") : null,
    ]);
    const isOffloading = settings?.settings.some(({ name, value }) => name.startsWith("offload.") && value != null);
    return { schedule, alarms, offload: isOffloading ? await get("/v1/offload") : null };
  },

  view: ({ schedule, alarms, offload }) => [
    heading(
      "Backups",
      h("a", { href: to("settings", { section: "backup" }) }, "All backup settings"),
      mayWrite("settings") &&
        button(schedule ? "Edit schedule" : "Schedule backups", () => scheduleBackups(schedule), {
          class: !schedule && "primary",
        }),
    ),
    past() && notice("fair", "The state of backups is not recorded, so this is the present."),
    alarmList(alarms),
    section("Schedule", schedule ? scheduleFacts(schedule) : empty("No backups are scheduled.")),
    section("Take a backup now", h("p", copyableCode(COMMAND))),
    offload && section("Offloading to S3", offloadFacts(offload)),
  ],

  fixes: { edit_schedule: ({ schedule }) => scheduleBackups(schedule) },
});

/** @param {Schemas["BackupSchedule"]} schedule */
function scheduleFacts({ destination, interval_ms, keep, kept, newest, running, error }) {
  return facts({
    State: error
      ? state("failing", "bad")
      : running
        ? state("backing up", "fair")
        : state(newest ? "on schedule" : "no backup yet", newest ? "well" : "fair"),
    Destination: copyable(destination),
    Interval: duration(interval_ms),
    "Newest backup": newest && [when(newest.taken_at), ": ", copyableCode(newest.name)],
    Stored: `${count(kept, "backup")}; the newest ${number(keep)} are kept`,
  });
}

/** @param {Schemas["Offload"]} offload */
function offloadFacts({ location, in_bucket, on_servers, cache_bytes, cache_bytes_max, error, node }) {
  return [
    error && notice("bad", prose(error)),
    facts({
      Bucket: location && copyable(location),
      "In the bucket": size(in_bucket.bytes),
      "On the servers": size(on_servers.bytes),
      [`Cache on server ${node}`]: usage(cache_bytes, cache_bytes_max, size),
    }),
  ];
}

/** @param {Schemas["BackupSchedule"] | null} [schedule] */
export function scheduleBackups(schedule) {
  const isDirectory = !schedule || schedule.destination.startsWith("/");
  const directory = {
    label: "Directory",
    value: schedule?.destination,
    hint: "An existing directory on every server, ideally on shared storage",
  };
  ask({
    title: "Schedule backups",
    about: "The leader takes the backups. To use an S3 bucket, set `backup.s3.*` under Settings.",
    fields: {
      ...(isDirectory && { directory }),
      minutes: {
        label: "Interval (minutes)",
        type: "number",
        min: 1,
        value: Math.ceil((schedule?.interval_ms ?? 3_600_000) / 60_000),
      },
      keep: { label: "Backups to keep", type: "number", min: 1, value: schedule?.keep ?? 7 },
    },
    verb: "Save",
    done: "Backup schedule saved",
    review: ({ directory, minutes, keep }) =>
      reviewSettings({
        ...(directory && { "backup.directory": directory }),
        "backup.interval_s": minutes * 60,
        "backup.keep": keep,
      }),
  });
}
