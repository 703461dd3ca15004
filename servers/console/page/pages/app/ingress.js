// The settings of an app that edit its ingress rules.

/** @import { Group, Spec } from "./settings.js" */
/** @typedef {Schemas["IngressRule"]} Rule */

/** @param {string} text */
const entriesOf = (text) => text.split(/[\s,]+/).filter(Boolean);

/**
 * @param {string} text Lines of a name and a value.
 * @param {string} separator
 * @param {string} form
 * @returns {Record<string, string>}
 */
function pairsOf(text, separator, form) {
  const lines = text.split("\n").filter((line) => line.trim());
  return Object.fromEntries(
    lines.map((line) => {
      const at = line.indexOf(separator);
      if (at < 1) throw new Error(`Invalid line \`${line}\`: expected ${form}`);
      return [line.slice(0, at).trim(), line.slice(at + 1).trim()];
    }),
  );
}

/**
 * @param {Spec} spec
 * @param {"redirect" | "serve"} option
 */
const linesWith = ({ ingress = {} }, option) =>
  Object.entries(ingress)
    .flatMap(([place, rule]) => (rule[option] ? [`${place}=${rule[option]}`] : []))
    .join("\n");

/**
 * Changes the rule for the whole app, and leaves the others as they are.
 * @param {Spec} spec
 * @param {Rule} changes
 */
const withRoot = ({ ingress = {} }, changes) => ({ ingress: { ...ingress, "/": { ...ingress["/"], ...changes } } });

/** @param {Spec} spec @returns {Rule} */
const rootOf = (spec) => spec.ingress?.["/"] ?? {};

/** @type {Group[]} */
export const INGRESS = [
  {
    title: "Access",
    fields: (spec) => ({
      allowed: {
        label: "Allowed addresses",
        optional: true,
        value: rootOf(spec).allow_from?.join(", "),
        hint: "Such as `10.0.0.0/8, 203.0.113.7`. Rules for single hosts and paths stay as they are",
      },
      secret: {
        label: "Password secret",
        optional: true,
        value: rootOf(spec).basic_auth,
        hint: "A secret in `htpasswd` format",
      },
    }),
    changes: ({ allowed, secret }, spec) =>
      withRoot(spec, { allow_from: allowed ? entriesOf(allowed) : undefined, basic_auth: secret || undefined }),
  },
  {
    title: "Maintenance",
    fields: (spec) => ({
      isOn: { label: "Show the maintenance page", type: "checkbox", value: Boolean(rootOf(spec).maintenance) },
      message: { label: "Message", optional: true, value: rootOf(spec).maintenance?.message },
      exempt: { label: "Exempt addresses", optional: true, value: rootOf(spec).maintenance?.allow_from?.join(", ") },
    }),
    changes: ({ isOn, message, exempt }, spec) =>
      withRoot(spec, {
        maintenance: isOn
          ? { ...rootOf(spec).maintenance, message: message || undefined, allow_from: entriesOf(exempt) }
          : undefined,
      }),
  },
  {
    title: "Redirects and files",
    fields: (spec) => ({
      redirects: {
        label: "Redirects",
        type: "text area",
        optional: true,
        value: linesWith(spec, "redirect"),
        hint: "One `FROM=TO` per line, such as `www.example.com=example.com` or `/old=/new`",
      },
      served: {
        label: "Served directories",
        type: "text area",
        optional: true,
        value: linesWith(spec, "serve"),
        hint: "One `/PATH=DIRECTORY` per line, such as `/media=media`",
      },
    }),
    changes({ redirects, served }, { ingress = {} }) {
      /** @param {Record<string, string>} pairs */
      const byPlace = (pairs) =>
        Object.fromEntries(Object.entries(pairs).map(([place, value]) => [place.includes("/") ? place : `${place}/`, value]));
      const targets = byPlace(pairsOf(redirects, "=", "FROM=TO"));
      const directories = byPlace(pairsOf(served, "=", "/PATH=DIRECTORY"));
      const rules = Object.keys({ ...ingress, ...targets, ...directories }).map((place) => {
        const [rule = {}, redirect, serve] = [ingress[place], targets[place], directories[place]];
        const redirect_status = redirect ? rule.redirect_status : undefined;
        const serve_active = serve === rule.serve ? rule.serve_active : undefined;
        return [place, { ...rule, redirect, redirect_status, serve, serve_active }];
      });
      return { ingress: Object.fromEntries(rules) };
    },
  },
  {
    title: "Responses",
    fields: (spec) => ({
      compress: { label: "Compress text", type: "checkbox", value: rootOf(spec).compress ?? false },
      strip: { label: "Strip the route's path prefix", type: "checkbox", value: rootOf(spec).strip_prefix ?? false },
      set: {
        label: "Headers to set",
        type: "text area",
        optional: true,
        value: Object.entries(rootOf(spec).headers ?? {})
          .map((pair) => pair.join(": "))
          .join("\n"),
        hint: "One `NAME: VALUE` per line",
      },
      removed: { label: "Headers to remove", optional: true, value: rootOf(spec).remove_headers?.join(", ") },
    }),
    changes: ({ compress, strip, set, removed }, spec) =>
      withRoot(spec, {
        compress: compress || undefined,
        strip_prefix: strip || undefined,
        headers: pairsOf(set, ":", "NAME: VALUE"),
        remove_headers: entriesOf(removed),
      }),
  },
];
