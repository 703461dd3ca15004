// All alarms, and the silences.

import { h } from "../core/dom.js";
import { change, list } from "../core/endpoints.js";
import { page } from "../core/page.js";
import { to } from "../core/place.js";
import { mayRead, mayWrite } from "../core/session.js";
import { actor, count, number } from "../core/words.js";
import { alarmList, maySilence, readAlarms, silence } from "../parts/alarms.js";
import { ask } from "../parts/dialog.js";
import { sortable } from "../parts/list.js";
import {
  button,
  code,
  empty,
  filter,
  heading,
  name,
  notice,
  paged,
  quiet,
  rowButton,
  section,
  state,
  when,
} from "../parts/widgets.js";

/**
 * @param {Schemas["ActiveAlarms"]} alarms
 * @returns {View}
 */
export function alarmCounts({ total, critical, silenced }) {
  const warnings = total - critical - silenced;
  return [
    total === 0 && state("No alarms", "well"),
    critical > 0 && state(`${number(critical)} critical`, "bad"),
    warnings > 0 && state(count(warnings, "warning"), "fair"),
    silenced > 0 && state(`${number(silenced)} silenced`, "idle"),
  ];
}

export const alarms = page({
  section: "alarms",
  manual: "guides/monitoring.md#alarms",
  title: () => "Alarms",
  topic: () => ({ area: ["alarms", "rollouts", "machines"] }),
  everyMs: 5000,

  load: () => Promise.all([readAlarms(5000), list("/v1/silences"), mayRead("cluster") ? list("/v1/channels") : null]),

  view([alarms, silences, channels], { query: { q = "" } }) {
    const found = alarms.items.filter(({ topic, text }) => `${topic} ${text}`.toLowerCase().includes(q.toLowerCase()));
    /** @type {Record<string, Column<Schemas["Silence"]>>} */
    const cells = {
      Target: (one) => code(one.target),
      Ends: (one) => when(one.until),
      "By?": (one) => name(actor(one.by)),
      Reason: (one) => name(one.reason),
      actions: (one) => maySilence(one.target) && rowButton("End", `silence of ${one.target}`, () => unsilence(one.target)),
    };
    return [
      heading("Alarms", alarmCounts(alarms), filter("q", "Filter alarms")),
      channels?.length === 0 &&
        notice("fair", "Nobody is notified of alarms. ", h("a", { href: to("notifications") }, "Set up notifications")),
      h(
        "section",
        found.length
          ? paged("row", found, alarmList, 25)
          : empty(q ? "No alarms match the filter." : "Nothing needs your attention."),
        alarms.total > alarms.items.length && quiet(`Only the first ${number(alarms.items.length)} alarms are listed.`),
      ),
      section(
        "Silences",
        sortable("silences", silences, cells, "No silences.", 10),
        mayWrite("cluster") && button("New silence", () => silence()),
      ),
    ];
  },
});

/** @param {string} target */
function unsilence(target) {
  ask({
    title: `End the silence of ${target}`,
    about: "Notifications are sent for matching alarms that are still active.",
    verb: "End silence",
    done: `Silence of ${target} ended`,
    apply: () => change("delete", "/v1/silences/{target}", { target }),
  });
}
