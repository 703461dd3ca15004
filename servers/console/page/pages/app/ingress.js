// The settings of an app that edit its ingress rules.

import { button, code, rowButton, section, table } from "../../parts/widgets.js";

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
 * The form in which the server stores the key of a rule.
 * @param {string} text
 */
function keyOf(text) {
  const [host, ...path] = text.replace(/^https?:\/\//, "").split("/");
  return `${host.toLowerCase()}/${path.join("/").replace(/\/+$/, "")}`;
}

/**
 * Options of one rule that are edited together. A narrow rule is one for a host or a path, which can override a wider one.
 * @typedef {object} Options
 * @property {string} title
 * @property {(rule: Rule, isNarrow: boolean) => NonNullable<Form["fields"]>} fields
 * @property {(values: Values, rule: Rule) => Rule} changes
 */

/**
 * @param {string} label
 * @param {boolean | null | undefined} value
 * @param {boolean} isNarrow
 */
const toggle = (label, value, isNarrow) =>
  isNarrow
    ? { label, options: ["inherit", "yes", "no"], value: value ? "yes" : value === false ? "no" : "inherit" }
    : { label, type: "checkbox", value: value ?? false };

/** @param {boolean | string} value */
const toggled = (value) => (value === "no" ? false : value === "yes" || value === true || undefined);

/** @type {Options[]} */
const OPTIONS = [
  {
    title: "Access",
    fields: (rule, isNarrow) => ({
      allowed: {
        label: "Allowed addresses",
        optional: true,
        value: rule.allow_from?.join(", "),
        hint: "Such as `10.0.0.0/8, 203.0.113.7`, or `any`",
      },
      secret: { label: "Password secret", optional: true, value: rule.basic_auth, hint: "A secret in `htpasswd` format" },
      ...(isNarrow && { isOpen: { label: "Exempt from wider passwords", type: "checkbox", value: rule.basic_auth === "" } }),
    }),
    changes: ({ allowed, secret, isOpen }) => ({
      allow_from: allowed ? entriesOf(allowed) : undefined,
      basic_auth: secret || (isOpen ? "" : undefined),
    }),
  },
  {
    title: "Maintenance",
    fields: ({ maintenance }) => ({
      isOn: { label: "Show the maintenance page", type: "checkbox", value: Boolean(maintenance) },
      message: { label: "Message", optional: true, value: maintenance?.message },
      exempt: { label: "Exempt addresses", optional: true, value: maintenance?.allow_from?.join(", ") },
    }),
    changes: ({ isOn, message, exempt }, { maintenance }) => ({
      maintenance: isOn ? { ...maintenance, message: message || undefined, allow_from: entriesOf(exempt) } : undefined,
    }),
  },
  {
    title: "Pages",
    fields: (rule) => ({
      maintenancePage: { label: "Maintenance page (HTML)", type: "text area", optional: true, value: rule.maintenance_page },
      errorPage: { label: "Error page (HTML)", type: "text area", optional: true, value: rule.error_page },
    }),
    changes: ({ maintenancePage, errorPage }) => ({
      maintenance_page: maintenancePage || undefined,
      error_page: errorPage || undefined,
    }),
  },
  {
    title: "Responses",
    fields: (rule, isNarrow) => ({
      compress: toggle("Compress text", rule.compress, isNarrow),
      strip: toggle("Strip the path prefix", rule.strip_prefix, isNarrow),
      set: {
        label: "Headers to set",
        type: "text area",
        optional: true,
        value: Object.entries(rule.headers ?? {})
          .map((pair) => pair.join(": "))
          .join("\n"),
        hint: "One `NAME: VALUE` per line",
      },
      removed: { label: "Headers to remove", optional: true, value: rule.remove_headers?.join(", ") },
    }),
    changes: ({ compress, strip, set, removed }) => ({
      compress: toggled(compress),
      strip_prefix: toggled(strip),
      headers: pairsOf(set, ":", "NAME: VALUE"),
      remove_headers: entriesOf(removed),
    }),
  },
];

/**
 * The group that edits some options of one rule, and leaves everything else as it is.
 * @param {string} title
 * @param {string} key
 * @param {Options[]} options
 * @returns {Group}
 */
const groupOf = (title, key, options) => ({
  title,
  fields: ({ ingress = {} }) => Object.assign({}, ...options.map(({ fields }) => fields(ingress[key] ?? {}, key !== "/"))),
  changes(values, { ingress = {} }) {
    const rule = ingress[key] ?? {};
    return { ingress: { ...ingress, [key]: Object.assign({}, rule, ...options.map(({ changes }) => changes(values, rule))) } };
  },
});

/** @type {Group} */
const REDIRECTS_AND_FILES = {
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
    const byPlace = (pairs) => Object.fromEntries(Object.entries(pairs).map(([place, value]) => [keyOf(place), value]));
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
};

/** @type {Group} */
const NEW_RULE = {
  title: "New rule",
  fields: (spec) => ({
    place: { label: "Host or path", hint: "Such as `/admin`, `staging.example.com` or `example.com/api`" },
    ...groupOf("", "", OPTIONS).fields(spec),
  }),
  changes(values, spec) {
    const key = keyOf(values.place);
    if (key === "/" || spec.ingress?.[key]) throw new Error(`The rule for \`${key}\` exists; edit it instead`);
    return groupOf("", key, OPTIONS).changes(values, spec);
  },
};

/** The options for the whole app. */
export const INGRESS = [...OPTIONS.map((options) => groupOf(options.title, "/", [options])), REDIRECTS_AND_FILES];

/**
 * The rules for single hosts and paths.
 * @param {Spec} spec
 * @param {((group: Group) => void) | false} edit False if the reader may not change them.
 */
export function narrowRules({ ingress = {} }, edit) {
  /** @param {string} key @returns {Group} */
  const removal = (key) => ({
    title: `Remove the rule for ${key}`,
    fields: () => ({}),
    changes: (_, spec) => ({
      ingress: Object.fromEntries(Object.entries(spec.ingress ?? {}).filter(([other]) => other !== key)),
    }),
  });
  return section(
    "Rules for hosts and paths",
    table(
      Object.keys(ingress).filter((key) => key !== "/"),
      {
        "Host or path": (/** @type {string} */ key) => code(key),
        Options: (/** @type {string} */ key) => Object.keys(ingress[key]).join(", ").replaceAll("_", " "),
        actions: (/** @type {string} */ key) =>
          edit && [
            rowButton("Edit", key, () => edit(groupOf(`Rule for ${key}`, key, OPTIONS))),
            rowButton("Remove", key, () => edit(removal(key))),
          ],
      },
    ),
    edit && button("Add a rule", () => edit(NEW_RULE)),
  );
}
