// An app's environment variables. They contain passwords and this page is on screens all day, so only forms show values.

import { h } from "../../core/dom.js";
import { call } from "../../core/endpoints.js";
import { overwriteWarning } from "../../parts/changes.js";
import { ask } from "../../parts/dialog.js";
import { sortable } from "../../parts/list.js";
import { button, code, link, notice, prose, quiet, rowButton, section } from "../../parts/widgets.js";
import { reviewChange } from "./rollouts.js";

/** @import { Tab } from "./index.js" */
/** @typedef {Schemas["App"]} App */

const SUBMIT = { verb: "Apply and roll out", done: "Variables saved" };

/** @type {Tab} */
export async function variablesTab({ app, may }) {
  const { env = {}, secrets = {} } = app.spec;
  const canChange = may && !app.parent;
  /** @type {Record<string, Column<string>>} */
  const cells = {
    Name: code,
    Value: (one) => (Object.hasOwn(secrets, one) ? ["from secret ", link("secret", secrets[one])] : quiet("hidden")),
    actions:
      canChange &&
      ((one) =>
        Object.hasOwn(env, one) && [
          rowButton("Edit", one, () => editOne(app, one)),
          rowButton("Remove", one, () => remove(app, one)),
        ]),
  };
  const names = [...Object.keys(env), ...Object.keys(secrets)].sort();
  return () =>
    section(
      "Environment variables",
      [
        sortable("row", names, cells, "No variables yet."),
        app.parent && h("p.quiet", "The variables are set on ", link("app", app.parent), "."),
      ],
      canChange && [
        button("Add variable", () => editOne(app)),
        button("Paste .env", () => editText(app, {})),
        Object.keys(env).length > 0 && button("Edit all", () => editText(app, env)),
      ],
    );
}

/**
 * Sends only what was edited, so that a colleague's change to another variable stays.
 * @param {App} app As it was when the form was opened.
 * @param {Record<string, string | undefined>} changes `undefined` removes a variable.
 * @returns {Promise<Review>}
 */
async function reviewVariables(app, changes) {
  const { app: current, view, apply } = await reviewChange(app.name, (spec) => ({ env: { ...spec.env, ...changes } }));
  const conflict = Object.keys(changes).find((name) => current.spec.env?.[name] !== app.spec.env?.[name]);
  return { view: [Boolean(apply) && conflict && overwriteWarning(`\`${conflict}\``), view], apply };
}

/**
 * @param {App} app
 * @param {string} [edited]
 */
function editOne(app, edited) {
  const value = edited ? (app.spec.env?.[edited] ?? "") : "";
  ask({
    title: `Set environment variable for ${app.name}`,
    fields: {
      variable: { label: "Name", value: edited },
      // A single-line input would drop line breaks and surrounding blanks.
      value: { label: "Value", type: /\n|^\s|\s$/.test(value) ? "text area" : "text", value, optional: true },
    },
    ...SUBMIT,
    async review({ variable, value }) {
      const { view, apply } = await reviewVariables(app, { ...(edited && { [edited]: undefined }), [variable]: value });
      const isTaken = variable !== edited && Object.hasOwn(app.spec.env ?? {}, variable);
      return { view: [isTaken && notice("fair", prose(`This replaces the existing variable \`${variable}\`.`)), view], apply };
    },
  });
}

/**
 * @param {App} app
 * @param {string} variable
 */
function remove(app, variable) {
  ask({ title: `Remove ${variable}`, ...SUBMIT, review: () => reviewVariables(app, { [variable]: undefined }) });
}

/**
 * A value as the server's parser reads it back.
 * @param {string} value
 */
function quoted(value) {
  if (/^[\w@%+=:,./-]*$/.test(value)) return value;
  return `"${value
    .replace(/["\\$]/g, "\\$&")
    .replaceAll("\n", "\\n")
    .replaceAll("\r", "\\r")}"`;
}

/**
 * Edits variables as the text of a `.env` file. A variable in `shown` is removed if its line is deleted.
 * @param {App} app
 * @param {Record<string, string>} shown
 */
function editText(app, shown) {
  const lines = Object.entries(shown).map(([name, value]) => `${name}=${quoted(value)}\n`);
  ask({
    title: `Environment variables of ${app.name}`,
    about: lines.length
      ? "One `NAME=VALUE` per line. Delete a line to remove its variable."
      : "Adds these variables, and replaces existing ones with the same names.",
    fields: { text: { label: "Variables", type: "text area", rows: 14, value: lines.join(""), optional: lines.length > 0 } },
    ...SUBMIT,
    async review({ text }) {
      const { variables, warnings } = await call("post", "/v1/apps/{app}/env-file", { app: app.name }, { text });
      const edited = Object.keys({ ...shown, ...variables }).filter((name) => variables[name] !== shown[name]);
      const { view, apply } = await reviewVariables(app, Object.fromEntries(edited.map((name) => [name, variables[name]])));
      return { view: [view, warnings.map((warning) => notice("fair", prose(warning)))], apply };
    },
  });
}
