// The certificates for HTTPS.

import { now } from "../core/api.js";
import { h } from "../core/dom.js";
import { change, get, list } from "../core/endpoints.js";
import { page } from "../core/page.js";
import { to } from "../core/place.js";
import { mayWrite } from "../core/session.js";
import { shortened } from "../core/words.js";
import { alarmList, alarmsOf } from "../parts/alarms.js";
import { ask } from "../parts/dialog.js";
import { sortable } from "../parts/list.js";
import { code, filter, heading, link, name, rowButton, section, state, when } from "../parts/widgets.js";

/** @typedef {Schemas["HttpsCertificate"]} Certificate */

/**
 * @param {Certificate} certificate
 * @returns {Tree}
 */
export function certificateState({ ends, failure }) {
  if (!ends) return failure ? state("not issued", "bad") : state("ordering", "fair");
  if (Date.parse(ends) < now()) return state("expired", "bad");
  return failure ? state("renewal failing", "fair") : state("valid", "well");
}

export const certificates = page({
  section: "certificates",
  manual: "guides/https.md",
  title: () => "Certificates",
  topic: () => ({ area: "certificates" }),
  everyMs: 10_000,

  load: () => Promise.all([list("/v1/certificates"), get("/v1/summary"), alarmsOf("certificates")]),

  view([all, { servers }, alarms], at) {
    const text = (at.query.q ?? at.name).toLowerCase();
    const found = all.filter((one) => [one.name, ...(one.hosts ?? [])].join(" ").includes(text));
    found.sort((a, b) => (a.ends ?? "").localeCompare(b.ends ?? ""));
    /** @type {Record<string, Column<Certificate>>} */
    const cells = {
      Certificate: (one) => name(one.name),
      State: certificateState,
      "Hosts?": (one) => shortened(one.hosts?.join(", ") ?? "", 120),
      "Issuer?": (one) => (one.directory ? one.directory.split("/")[2] : "uploaded"),
      "Last error?": (one) => one.failure && shortened(one.failure, 200),
      "Expires#": (one) => when(one.ends),
      actions: mayWrite("cluster") && (({ name = "", directory }) => directory && rowButton("Renew", name, () => renew(name))),
    };
    const nothing = text
      ? "No certificates match the filter."
      : "No certificates yet. Set up ACME, or upload one with `onward https put`.";
    const files = servers?.certificates ?? [];
    return [
      heading(
        "Certificates",
        [
          at.name && h("a", { href: to("certificates") }, "Show all"),
          h("a", { href: to("settings", { section: "acme" }) }, "ACME settings"),
        ],
        filter("q", "Filter by host"),
      ),
      alarmList(alarms),
      h("section", sortable("row", found, cells, nothing)),
      files.length > 0 &&
        section(
          "Certificate files of servers",
          sortable("files", files, {
            Server: (one) => link("node", one.node, `server ${one.node}`),
            Setting: (one) => code(one.setting),
            "Expires#": (one) => when(one.ends),
          }),
        ),
    ];
  },

  fixes: { renew: (_, at) => renew(at.name) },
});

/** @param {string} name */
function renew(name) {
  ask({
    title: `Renew ${name}`,
    about: "Orders a new certificate now. The order counts toward the CA's rate limits.",
    verb: "Renew",
    done: `Renewal of ${name} requested`,
    apply: () => change("post", "/v1/certificates/{name}/renew", { name }),
  });
}
