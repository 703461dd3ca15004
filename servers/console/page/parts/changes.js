// Differences and plans look alike: objects, each with the fields that change.

import { send, write } from "../core/api.js";
import { h } from "../core/dom.js";
import { count, number, shortened } from "../core/words.js";
import { ask } from "./dialog.js";
import { empty, name, notice, prose, quiet } from "./widgets.js";

/** What a plan or a difference shows at most; its counts are of all. */
const OBJECTS_MAX = 40;
const FIELDS_MAX = 120;

const SIGNS = { create: "+", added: "+", update: "~", changed: "~", removed: "−" };
/** Fields that change with every change, or that the lines of other objects repeat. */
const BOOKKEEPING = /^((modified|modified_at|generation|version|created)$|serving\.(active|others))/;
const VARIABLES = /^spec\.(.+\.)?(build_)?env\b/;

/** Variables have passwords: their values are only shown to who is typing them. */
export function veiled(fields = []) {
  const veil = (value) => (value == null ? null : "(hidden)");
  return fields.map((one) => (VARIABLES.test(one.field) ? { ...one, from: veil(one.from), to: veil(one.to) } : one));
}

const text = (value) => (typeof value === "string" ? value : JSON.stringify(value));

/** Of two texts of many lines, the lines that only one has. */
function lineChanges(from, to) {
  const [before, after] = [from, to].map((text) => new Set((text ?? "").split("\n")));
  const only = (lines, others, tag) => [...lines.difference(others)].slice(0, 20).map((line) => h(`${tag}.line`, line));
  const changes = [only(before, after, "del"), only(after, before, "ins")].flat();
  return changes.length ? changes : quiet("the order of its lines");
}

function fieldChange({ field, from, to }) {
  const hasLines =
    [from, to].some((value) => value?.includes?.("\n")) && [from, to].every((value) => typeof (value ?? "") === "string");
  const side = (tag, value) => (value == null ? quiet("none") : h(tag, shortened(text(value), 200)));
  return h("li", h("span.field", field), hasLines ? lineChanges(from, to) : [side("del", from), " → ", side("ins", to)]);
}

/** `changes` have `how` (a key of `SIGNS`), `title` and maybe `fields`. */
export function changeList(changes) {
  let left = FIELDS_MAX;
  const item = ({ how, title, fields = [] }) => {
    const all = fields.filter(({ field }) => !BOOKKEEPING.test(field));
    const shown = all.slice(0, Math.max(1, Math.min(12, left)));
    left -= shown.length;
    const more = all.length > shown.length && h("li.quiet", `and ${count(all.length - shown.length, "field")} more`);
    const sign = h("span.sign", { role: "img", "aria-label": how }, SIGNS[how]);
    return h("li", { class: how }, sign, title, shown.length > 0 && h("ul", shown.map(fieldChange), more));
  };
  const more = changes.length > OBJECTS_MAX && h("li.quiet", `and ${number(changes.length - OBJECTS_MAX)} more`);
  return h("ul.changes", changes.slice(0, OBJECTS_MAX).map(item), more);
}

/** A plan of the API, with its steps of the `listed` actions; `remove` and `stays` are those of a reversal. */
export function planView(plan, { remove = [], stays = [], listed = ["create", "update"] } = {}) {
  const steps = plan.steps.filter((step) => listed.includes(step.action));
  const changes = [
    ...steps.map((step) => ({ how: step.action, title: [`${step.kind} `, name(step.name)], fields: step.fields })),
    ...remove.map((object) => ({ how: "removed", title: name(object.replace("/", " ")) })),
  ];
  const counts = { "to create": plan.create, "to update": plan.update, "to remove": remove.length };
  const summary = Object.entries(counts)
    .filter(([, value]) => value)
    .map(([what, value]) => `${number(value)} ${what}`);
  return [
    summary.length ? [changes.length > 0 && changeList(changes), h("p", summary.join(", "))] : empty("Nothing would change."),
    [...(plan.warnings ?? []), ...stays].slice(0, 10).map((warning) => notice("fair", prose(warning))),
    plan.refused && notice("bad", "The cluster would refuse it: ", prose(plan.refused.detail)),
  ];
}

/** The review of declarations, for `ask`. What was reviewed is what is applied: otherwise the node refuses. */
export async function reviewManifest(objects, afterwards) {
  const plan = await send("POST", "plan", { body: { objects } });
  const apply = async () => {
    await write("POST", "apply", { objects, expect_revision: plan.revision });
    await afterwards?.(plan);
  };
  return { plan, view: planView(plan), apply: plan.create + plan.update > 0 && !plan.refused && apply };
}

/** Asks whether to declare `objects` as they were at a revision; without any, all of `areas`, or everything. */
export function bringBack(to, { objects = [], areas = [] } = {}) {
  ask({
    title: "Bring back how it was",
    about: `Declares ${objects.length ? `\`${objects.join(", ")}\`` : "everything"} as at revision ${number(to)}. That is a new revision, so it can be undone in turn.`,
    verb: "Bring back",
    async review() {
      const revert = { to: Number(to), objects, areas };
      const { plan, remove, stays, revision } = await send("POST", "revert/plan", { body: revert });
      const apps = plan.steps.filter((step) => step.needs_deploy).map((step) => `\`${step.name}\``);
      const waiting =
        apps.length > 0 && notice("fair", prose(`To run as declared, roll out on its page: ${apps.slice(0, 10).join(", ")}`));
      const apply = async () => {
        const done = await write("POST", "revert", { ...revert, expect_revision: revision });
        return {
          result: [
            h("p", `Done at revision ${number(done.revision)}. `, h("a", { href: "#/timeline" }, "See it in the timeline")),
            waiting,
          ],
        };
      };
      const steps = plan.steps.map((step) => ({ ...step, fields: veiled(step.fields) }));
      return {
        view: [planView({ ...plan, steps }, { remove, stays }), waiting],
        apply: plan.steps.length + remove.length > 0 && !plan.refused && apply,
      };
    },
  });
}
