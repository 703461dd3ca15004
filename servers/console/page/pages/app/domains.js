// The addresses of an app, its routes, and their certificates.

import { h } from "../../core/dom.js";
import { list } from "../../core/endpoints.js";
import { mayRead } from "../../core/session.js";
import { routeText } from "../../core/words.js";
import { copyable } from "../../parts/copy.js";
import { ask } from "../../parts/dialog.js";
import { sortable } from "../../parts/list.js";
import { button, empty, link, name, quiet, rowButton, section } from "../../parts/widgets.js";
import { certificateState } from "../certificates.js";
import { reviewChange } from "./rollouts.js";

/** @import { Tab } from "./index.js" */
/** @typedef {Schemas["Route"]} AppRoute */

/** @type {Tab} */
export async function domainsTab({ app, urls, may }) {
  const certificates = mayRead("cluster") ? await list("/v1/certificates") : null;
  const canChange = may && !app.parent;
  /** @param {AppRoute} route */
  function certificate({ host }) {
    const names = [host, host.replace(/^[^.]+/, "*")];
    const found = certificates?.find((one) => one.name === host || one.hosts?.some((covered) => names.includes(covered)));
    if (found) return [certificateState(found), ": ", link("certificate", found.name)];
    return certificates && quiet(urls.some((url) => url.startsWith(`https://${host}`)) ? "issued by the cluster CA" : "none");
  }
  /** @type {Record<string, Column<AppRoute>>} */
  const cells = {
    Domain: (route) => name(routeText(route)),
    Certificate: certificate,
    actions: canChange && ((route) => rowButton("Remove", routeText(route), () => remove(app.name, route))),
  };
  const addresses = urls.map((url) => h("p", copyable(url, h("a", { href: url, target: "_blank", rel: "noreferrer" }, url))));
  return () => [
    section(
      "Domains",
      sortable("row", app.spec.routes ?? [], cells, "No custom domains."),
      canChange && button("Add domain", () => add(app, urls)),
    ),
    section("Addresses", addresses.length ? addresses : empty("The app has no address until it is serving.")),
  ];
}

/**
 * @param {Schemas["App"]} app
 * @param {string[]} urls
 */
function add({ name: app, spec }, urls) {
  // An app has its default host name only while it has no routes.
  const defaultHost = urls.map((url) => new URL(url).hostname).find((host) => !spec.routes?.length && host.startsWith(`${app}.`));
  ask({
    title: `Add a domain to ${app}`,
    about: `Point the domain's DNS records at your servers, such as \`${location.hostname}\`, or at a service address.`,
    fields: {
      host: { label: "Domain", hint: "For example, `shop.example.org`" },
      path: { label: "Path prefix", optional: true, hint: "For example, `/api`. Default: all paths" },
      ...(defaultHost && { keep: { label: `Keep serving ${defaultHost}`, type: "checkbox", value: true } }),
    },
    verb: "Add domain",
    done: ({ host }) => `Added ${host}`,
    review({ host: typed, path, keep }) {
      // People paste the URL.
      const [host, ...segments] = typed.replace(/^https?:\/\//i, "").split("/");
      const route = { host: host.toLowerCase(), path: path || `/${segments.join("/")}` };
      const kept = keep && routeText(route) !== defaultHost ? [{ host: defaultHost }] : [];
      return reviewChange(app, ({ routes = [] }) => ({ routes: [...routes, route, ...kept] }));
    },
  });
}

/**
 * @param {string} app
 * @param {AppRoute} removed
 */
function remove(app, removed) {
  const text = routeText(removed);
  ask({
    title: `Remove ${text}`,
    verb: "Remove",
    danger: true,
    done: `Removed ${text}`,
    review: () => reviewChange(app, ({ routes = [] }) => ({ routes: routes.filter((route) => routeText(route) !== text) })),
  });
}
