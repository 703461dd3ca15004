// An app's source, commands, limits, volumes, sign-in and ingress rules.

import { h } from "../../core/dom.js";
import { ask } from "../../parts/dialog.js";
import { button, code, facts, link, section } from "../../parts/widgets.js";
import { INGRESS, narrowRules } from "./ingress.js";
import { reviewChange } from "./rollouts.js";

/** @import { Tab } from "./index.js" */
/** @typedef {Schemas["App"]["spec"]} Spec */

/**
 * Settings that are edited together. `fields` has their present values, and `changes` turns the form into fields of the spec.
 * @typedef {object} Group
 * @property {string} title
 * @property {(spec: Spec) => NonNullable<Form["fields"]>} fields
 * @property {(values: Values, spec: Spec) => Partial<Spec>} changes
 */

/** The maximum length of a value outside its form. A page can have thousands of characters. */
const SHOWN_MAX = 500;

/** @param {string} text */
const orNothing = (text) => text || undefined;

/** @param {string} text */
const linesOf = (text) =>
  text
    .split("\n")
    .map((line) => line.trim())
    .filter(Boolean);

/** @param {string} line */
function volume(line) {
  const [name, path] = line.split(/\s*=\s*(.*)/);
  if (!path) throw new Error(`Invalid volume \`${line}\`: expected NAME=/PATH`);
  return [name, path];
}

/** @type {Group} */
const SOURCE = {
  title: "Source",
  fields: ({ source, directory, login_secret, detect }) => ({
    repository: { label: "Repository", value: source?.repository },
    ref: { label: "Branch or tag", value: source?.ref },
    directory: { label: "Subdirectory", optional: true, value: directory },
    login: { label: "Login secret", optional: true, value: login_secret, hint: "A secret with `https://USER:TOKEN@HOST`" },
    detect: { label: "Detect the language", type: "checkbox", value: detect },
  }),
  changes: ({ repository, ref, directory, login, detect }) => ({
    source: { repository, ref },
    directory: orNothing(directory),
    login_secret: orNothing(login),
    detect,
  }),
};

/** @type {Group[]} */
const GROUPS = [
  {
    title: "Commands",
    fields: ({ build, before, run, port }) => ({
      build: { label: "Build command", type: "text area", rows: 2, optional: true, value: build },
      before: {
        label: "Release command",
        type: "text area",
        rows: 2,
        optional: true,
        value: before,
        hint: "Such as a migration",
      },
      run: { label: "Start command", type: "text area", rows: 2, optional: true, value: run, hint: "Must listen on `$PORT`" },
      port: { label: "Container port", type: "number", min: 1, max: 65535, optional: true, value: port },
    }),
    changes: ({ build, before, run, port }) => ({
      build: orNothing(build),
      before: orNothing(before),
      run: orNothing(run),
      port,
    }),
  },
  {
    title: "Health check and limits",
    fields: ({ health, resources }) => ({
      path: { label: "Health check path", optional: true, value: health?.http_path, hint: "Such as `/healthz`" },
      memory: { label: "Memory limit (MiB)", type: "number", min: 1, optional: true, value: resources?.memory_mib },
      cpu: { label: "CPU limit (thousandths)", type: "number", min: 1, optional: true, value: resources?.cpu_milli },
    }),
    changes: ({ path, memory, cpu }, { health, resources }) => ({
      health: { ...health, http_path: orNothing(path) },
      resources: { ...resources, memory_mib: memory, cpu_milli: cpu },
    }),
  },
  {
    title: "Volumes",
    fields: ({ volumes = {} }) => ({
      volumes: {
        label: "Container volumes",
        type: "text area",
        optional: true,
        value: Object.entries(volumes)
          .map((pair) => pair.join("="))
          .join("\n"),
        hint: "One `NAME=/PATH` per line",
      },
    }),
    changes: ({ volumes }) => ({ volumes: Object.fromEntries(linesOf(volumes).map(volume)) }),
  },
  {
    title: "Sign-in",
    fields: ({ auth = {} }) => ({
      mode: {
        label: "Mode",
        options: ["off", "soft", "hard"],
        value: auth["/"]?.mode ?? "off",
        hint: "`hard` requires a sign-in",
      },
      allow: {
        label: "Allowed visitors",
        type: "text area",
        optional: true,
        value: auth["/"]?.allow?.join("\n"),
        hint: "One `group:NAME`, `email:ADDRESS` or `domain:DOMAIN` per line. Rules for other paths stay as they are",
      },
    }),
    changes({ mode, allow }, { auth }) {
      const others = Object.entries(auth ?? {}).filter(([path]) => path !== "/");
      return { auth: { ...Object.fromEntries(others), ...(mode !== "off" && { "/": { mode, allow: linesOf(allow) } }) } };
    },
  },
  ...INGRESS,
];

/** @type {Tab} */
export async function settingsTab({ app, may }) {
  const groups = app.spec.image || app.spec.archive ? GROUPS : [SOURCE, ...GROUPS];
  /** @param {Group} group */
  const edit = ({ title, fields, changes }) =>
    ask({
      title: `${title} of ${app.name}`,
      fields: fields(app.spec),
      verb: "Apply",
      done: "Settings saved",
      review: (values) => reviewChange(app.name, (spec) => changes(values, spec)),
    });
  /** @param {unknown} value */
  function shown(value) {
    if (typeof value === "boolean") return value ? "yes" : "no";
    const text = String(value || "");
    return text ? code(text.length > SHOWN_MAX ? `${text.slice(0, SHOWN_MAX)}…` : text) : "not set";
  }
  return () => [
    app.parent && h("p.quiet", "The settings are those of ", link("app", app.parent), "."),
    groups.map((group) =>
      section(
        group.title,
        facts(Object.fromEntries(Object.values(group.fields(app.spec)).map(({ label, value }) => [label, shown(value)]))),
        may && !app.parent && button(`Edit ${group.title.toLowerCase()}`, () => edit(group)),
      ),
    ),
    narrowRules(app.spec, may && !app.parent && edit),
  ];
}
