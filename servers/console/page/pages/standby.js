// The servers of the active site and of the standby site, and how far each has replicated.

import { h } from "../core/dom.js";
import { call } from "../core/endpoints.js";
import { page } from "../core/page.js";
import { past } from "../core/place.js";
import { count, number } from "../core/words.js";
import { copyableCode } from "../parts/copy.js";
import { numeric, sortable } from "../parts/list.js";
import { heading, notice, quiet, section, state, when } from "../parts/widgets.js";

export const standby = page({
  section: "standby",
  manual: "guides/standby-site.md",
  title: () => "Standby site",
  topic: () => ({ area: "system" }),
  everyMs: 5000,

  load: () => call("get", "/v1/standby"),

  view({ servers, switching, forced_after, cluster_id }) {
    const observers = servers.filter((server) => server.standby);
    const newest = Math.max(...servers.map(({ progress }) => progress?.revision ?? 0));
    /** @param {Schemas["SiteServer"]} server */
    function replication({ progress }) {
      if (!progress) return state("not responding", "bad");
      if (progress.cluster_id !== cluster_id) return state("in another cluster", "bad");
      return progress.connected ? state("connected", "well") : state("no leader", "bad");
    }
    /** @type {Record<string, Column<Schemas["SiteServer"]>>} */
    const cells = {
      Server: (one) => `server ${one.node}`,
      Site: (one) => h("span.word", one.standby ? "standby" : "active"),
      State: replication,
      "Address?": (one) => one.http_url,
      "Lag#": numeric(
        ({ progress }) => progress && newest - progress.revision,
        (lag) => `${number(lag)} rev.`,
      ),
      "Missing files#?": numeric(({ progress }) => progress?.missing_files, number),
      "Last change#?": ({ progress }) => when(progress?.at),
    };
    return [
      heading(
        "Standby site",
        switching ? state("switching", "fair") : quiet(observers.length ? count(observers.length, "observer") : "Not set up"),
      ),
      past() && notice("fair", "The progress of replication is not recorded, so this is the present."),
      forced_after != null && notice("fair", `This site was activated by force after revision ${number(forced_after)}.`),
      section("Servers", sortable("row", servers, cells)),
      observers.length > 0
        ? section(
            "Switch sites",
            h("p", "Run ", copyableCode("onward standby activate"), ". It checks the standby site before it changes anything."),
          )
        : section(
            "Set up a standby site",
            h("p", "Run ", copyableCode("onward cluster invite --observer"), " for each server at the other site."),
          ),
    ];
  },
});
