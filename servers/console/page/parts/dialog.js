// @ts-nocheck
// Every change goes through one dialog: fields, then what would change, then the deed. A refusal is shown where it was typed.

import { h, render } from "../core/dom.js";
import { toast } from "./toast.js";
import { button, notice, prose } from "./widgets.js";

/** A modal dialog, which is gone from the document once it is closed. */
export function modal(className, label) {
  const dialog = Object.assign(document.createElement("dialog"), { className, ariaLabel: label });
  dialog.onclose = () => dialog.remove();
  addEventListener("hashchange", () => dialog.close(), { once: true });
  document.body.append(dialog);
  return dialog;
}

/**
 * - `fields`: by name, each with `label`, and maybe `type` (of an input, or `text area`), `options`, `value`, `hint`, `optional`.
 * - `apply(values)` does it. If it returns `{ result }`, that is shown; otherwise the dialog closes.
 * - `review(values)` in its place returns `{ view, apply }`, without `apply` where there is nothing to do; `step` is its button.
 * - `confirm`, also from `review`, is a text that has to be typed first. `done` is the confirmation afterwards.
 *
 * @param {Form} form
 */
export function ask({ title, about, fields = {}, verb, step = "Review", danger, confirm, done, apply, review }) {
  const dialog = modal("form", title);
  let [values, reviewed, result, trouble, isBusy] = [{}, null, null, null, false];

  async function submit(event) {
    event?.preventDefault();
    if (isBusy) return;
    const typed = event?.target.elements.challenge?.value.trim();
    if (event && !reviewed) values = valuesOf(event.target, fields);
    [isBusy, trouble] = [true, null];
    draw();
    try {
      if (review && !reviewed) reviewed = await review(values);
      else await finish(typed);
    } catch (problem) {
      trouble = problem.message;
      if (review && (problem.code === "plan_stale" || problem.status === 412)) await reviewAgain();
    }
    isBusy = false;
    draw();
    if (trouble && !dialog.open) toast(trouble);
    // After a rejected review, the first button leads back to the form.
    const next = reviewed && !reviewed.apply && !result ? "first" : "last";
    if (reviewed || result) dialog.querySelector(`[name=challenge], .buttons :${next}-child`).focus();
  }

  const challenge = () => !result && (review ? reviewed?.confirm : confirm);

  async function finish(typed) {
    if (challenge() && typed !== challenge()) throw new Error(`Nothing was changed. Type \`${challenge()}\` to confirm.`);
    result = (await (reviewed?.apply ?? apply)(values))?.result;
    if (result) return;
    dialog.close();
    if (done) toast(done instanceof Function ? done(values) : done);
  }

  async function reviewAgain() {
    trouble = reviewed && "Nothing was applied, because something changed after the review. Check the updated review.";
    try {
      reviewed = await review(values);
    } catch (problem) {
      reviewed = null;
      trouble = problem.message;
    }
  }

  function back() {
    reviewed = trouble = null;
    draw();
  }

  function draw() {
    const hasFields = Object.keys(fields).length > 0;
    const isFinal = !review || reviewed;
    const canGoOn = !result && (!reviewed || reviewed.apply);
    const go = { key: "go", class: isFinal && danger ? "danger" : "primary", "aria-disabled": isBusy && "true" };
    render(
      dialog,
      h(
        "form",
        { onsubmit: submit, "aria-busy": String(isBusy) },
        h("h2", title),
        about && !result && h("p.quiet", prose(about)),
        h("div.fields", { hidden: Boolean(reviewed || result) }, Object.entries(fields).map(field)),
        (result ?? reviewed) && h("div.review", { tabindex: 0, role: "group", "aria-label": "Result" }, result ?? reviewed.view),
        challenge() && field(["challenge", { label: `Type ${challenge()} to confirm` }]),
        trouble && h("div", { role: "alert" }, notice("bad", prose(trouble))),
        h(
          "div.buttons",
          reviewed && !result && hasFields && button("Back", back, { key: "back" }),
          button(canGoOn ? "Cancel" : "Close", () => dialog.close(), { key: "close" }),
          canGoOn && h("button", go, isFinal ? verb : step),
        ),
      ),
    );
  }

  draw();
  dialog.showModal();
  if (review && !Object.keys(fields).length) submit();
}

function field([name, { label, type = "text", options, value, hint, optional, ...more }]) {
  const common = { name, required: !optional && type !== "checkbox", spellcheck: "false", autocomplete: "off", ...more };
  let input;
  if (options) {
    const pairs = Array.isArray(options) ? options.map((option) => [option].flat()) : Object.entries(options);
    input = h(
      "select",
      { ...common, value },
      pairs.map(([value, text = value]) => h("option", { value }, text)),
    );
  } else if (type === "text area") input = h("textarea", { rows: 6, ...common, value });
  else input = h("input", { ...common, type, [type === "checkbox" ? "checked" : "value"]: value });
  return h(
    "label",
    { key: name, class: type === "checkbox" && "choice" },
    h("span", { class: optional && "optional" }, label),
    input,
    hint && h("small", prose(hint)),
  );
}

/** Text areas and passwords are taken as they are; other texts without the blanks around them. */
function valuesOf(form, fields) {
  const valueOf = (name) => {
    const input = form.elements.namedItem(name);
    if (input.type === "checkbox") return input.checked;
    if (input.type === "file") return input.files[0];
    if (input.type === "number") return input.value === "" ? undefined : input.valueAsNumber;
    return input.type === "text" ? input.value.trim() : input.value;
  };
  return Object.fromEntries(Object.keys(fields).map((name) => [name, valueOf(name)]));
}
