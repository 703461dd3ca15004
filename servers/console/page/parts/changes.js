// @ts-nocheck
// Differences and plans look alike: objects, each with the fields that change.

import { Problem, send, write } from "../core/api.js";
import { h } from "../core/dom.js";
import { count, number, routeText, shortened } from "../core/words.js";
import { ask } from "./dialog.js";
import { empty, name, notice, prose, quiet } from "./widgets.js";

/** What a plan or a difference shows at most; its counts are of all. */
const OBJECTS_MAX = 40;
const FIELDS_MAX = 120;
const LINES_MAX = 100;
const VALUE_CHARS_MAX = 1000;

const SIGNS = { create: "+", added: "+", update: "~", changed: "~", removed: "−" };
/** Fields that change with every change, or that the lines of other objects repeat. */
const BOOKKEEPING = /^((modified|modified_at|generation|version|created)$|serving\.(active|others))/;
const VARIABLES = /^spec\.(.+\.)?(build_)?env\b/;

/** A whole object that is added or removed, as one change for each of its fields. */
function expanded(change) {
  const { field, from, to } = change;
  const object = from ?? to;
  if ((from != null && to != null) || object?.constructor !== Object) return [change];
  const side = from == null ? "to" : "from";
  const inner = ([key, value]) => expanded({ field: field ? `${field}.${key}` : key, [side]: value });
  // An empty object can be a setting of its own, such as a view without clients.
  return Object.keys(object).length ? Object.entries(object).flatMap(inner) : [change];
}

/** Variables have passwords: their values are only shown to who is typing them. */
export function veiled(fields = []) {
  const veil = (value) => (value == null ? null : "(hidden)");
  const hide = ({ field, from, to }) => ({ field, from: veil(from), to: veil(to) });
  return fields.flatMap(expanded).map((one) => (VARIABLES.test(one.field) ? hide(one) : one));
}

const isRoute = (value) => value?.host && Object.keys(value).every((key) => ["host", "path"].includes(key));

function text(value) {
  if (typeof value === "string") return value;
  const isRoutes = Array.isArray(value) && value.length > 0 && value.every(isRoute);
  return isRoutes ? value.map(routeText).join(", ") : JSON.stringify(value);
}

const splitLines = (text) => text.replace(/(\r\n|\r|\n)$/, "").split(/\r\n|\r|\n/);

/** The lines of a unified diff. */
function diffView(lines) {
  function line(text) {
    if (text.startsWith("@@")) return h("span.line.quiet", `line ${text.match(/\+(\d+)/)[1]}:`);
    return h({ "-": "del.line", "+": "ins.line" }[text[0]] ?? "span.line.quiet", text);
  }
  const more = lines.length > LINES_MAX && h("span.line.quiet", `and ${count(lines.length - LINES_MAX, "more line")}`);
  return [lines.slice(0, LINES_MAX).map(line), more];
}

/** Long values are cut so that their first difference stays visible. */
function valueChange(from, to) {
  const [before, after] = [from, to].map((value) => (value == null ? "" : text(value)));
  let same = 0;
  while (same < before.length && before[same] === after[same]) same++;
  const start = same > VALUE_CHARS_MAX / 2 ? same - 40 : 0;
  const cut = (whole) => (start ? "…" : "") + shortened(whole.slice(start).toWellFormed(), VALUE_CHARS_MAX);
  const side = (tag, value, whole) => (value == null ? quiet("none") : h(tag, whole === "" ? '""' : cut(whole)));
  return [side("del", from, before), " → ", side("ins", to, after)];
}

function fieldChange({ field, from, to, diff }) {
  const item = (content) => h("li", h("span.field", field), content);
  if (diff) return item(diffView(splitLines(diff)));
  const only = from == null ? to : to == null && from;
  if (typeof only === "string" && only.includes("\n")) {
    return item(diffView(splitLines(only).map((line) => (from == null ? "+" : "-") + line)));
  }
  return item(valueChange(from, to));
}

/** `changes` have `how` (a key of `SIGNS`), `title` and maybe `fields`. */
export function changeList(changes) {
  let left = FIELDS_MAX;
  const share = Math.max(12, Math.floor(FIELDS_MAX / changes.length));
  const item = ({ how, title, fields = [] }) => {
    const all = fields.flatMap(expanded).filter(({ field }) => !BOOKKEEPING.test(field));
    const shown = all.slice(0, Math.max(1, Math.min(share, left)));
    left -= shown.length;
    const more = all.length > shown.length && h("li.quiet", `and ${count(all.length - shown.length, "more field")}`);
    const sign = h("span.sign", { role: "img", "aria-label": how }, SIGNS[how]);
    return h("li", { class: how }, sign, title, shown.length > 0 && h("ul", shown.map(fieldChange), more));
  };
  const more = changes.length > OBJECTS_MAX && h("li.quiet", `and ${number(changes.length - OBJECTS_MAX)} more`);
  return h("ul.changes", changes.slice(0, OBJECTS_MAX).map(item), more);
}

/** The fields that a step changes; of a new object, all that it is created with. */
function stepFields({ action, after, fields }) {
  if (action !== "create") return fields;
  return Object.entries(after)
    .filter(([field]) => !["kind", "name", "key", "serial"].includes(field))
    .map(([field, to]) => ({ field, to }));
}

/** A plan of the API, with its steps of the `listed` actions; `remove` and `stays` are those of a reversal. */
export function planView(plan, { remove = [], stays = [], listed = ["create", "update"], isVeiled = false } = {}) {
  const steps = plan.steps.filter((step) => listed.includes(step.action));
  const fieldsOf = (step) => (isVeiled ? veiled(stepFields(step)) : stepFields(step));
  const changes = [
    ...steps.map((step) => ({ how: step.action, title: [`${step.kind} `, name(step.name)], fields: fieldsOf(step) })),
    ...remove.map((object) => ({ how: "removed", title: name(object.replace("/", " ")) })),
  ];
  const counts = { "to create": plan.create, "to update": plan.update, "to remove": remove.length };
  const summary = Object.entries(counts)
    .filter(([, value]) => value)
    .map(([what, value]) => `${number(value)} ${what}`);
  return [
    summary.length ? [changes.length > 0 && changeList(changes), h("p", summary.join(", "))] : empty("No changes."),
    [...(plan.warnings ?? []), ...stays].slice(0, 10).map((warning) => notice("fair", prose(warning))),
    plan.refused && notice("bad", "The cluster would reject this change: ", prose(plan.refused.detail)),
  ];
}

/** Makes the dialog review again unless the `current` plan is the `reviewed` one. */
export function checkUnchanged(reviewed, current) {
  if (JSON.stringify(reviewed) === JSON.stringify(current)) return;
  throw new Problem({ status: 409, code: "plan_stale", detail: "Something changed after the review. Try again." });
}

/** For a review whose form was filled in from a value that is no longer current. */
export const overwriteWarning = (what) =>
  notice("fair", prose(`Someone changed ${what} after you opened this form. Applying this overwrites their change.`));

/**
 * The review of declarations, for `ask`. What was reviewed is what is applied: otherwise the node refuses. `readAt` is the
 * revision of the read that the declarations were derived from, if any.
 */
export async function reviewManifest(objects, { readAt, afterwards } = {}) {
  const plan = await send("POST", "plan", { body: { objects, expect_revision: readAt } });
  const apply = async () => {
    await write("POST", "apply", { objects, expect_revision: plan.revision });
    await afterwards?.(plan);
  };
  return { plan, view: planView(plan), apply: plan.create + plan.update > 0 && !plan.refused && apply };
}

const NOT_RESTORED =
  "Only configuration is restored, not the state or power of a machine, or the release that an app runs. " +
  "Change those on the machine's or app's page.";

/** Asks whether to declare `objects` as they were at a revision; without any, all of `areas`, or everything. */
export function bringBack(to, { objects = [], areas = [] } = {}) {
  ask({
    title: "Revert changes",
    about: `Reverts ${objects.length ? `\`${objects.join(", ")}\`` : "everything"} to revision ${number(to)}. This creates a new revision, so you can undo it.`,
    verb: "Revert",
    async review() {
      const revert = { to: Number(to), objects, areas };
      const { plan, remove, stays, revision } = await send("POST", "revert/plan", { body: revert });
      const apps = plan.steps.filter((step) => step.needs_deploy).map((step) => `\`${step.name}\``);
      const waiting =
        apps.length > 0 &&
        notice("fair", prose(`To apply the restored configuration, roll out these apps: ${apps.slice(0, 10).join(", ")}`));
      const apply = async () => {
        const done = await write("POST", "revert", { ...revert, expect_revision: revision });
        return {
          result: [
            h("p", `Reverted in revision ${number(done.revision)}. `, h("a", { href: "#/timeline" }, "View in timeline")),
            waiting,
          ],
        };
      };
      return {
        view: [planView(plan, { remove, stays, isVeiled: true }), waiting, h("p.quiet", NOT_RESTORED)],
        apply: plan.steps.length + remove.length > 0 && !plan.refused && apply,
      };
    },
  });
}
