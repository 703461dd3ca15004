// @ts-nocheck
// Go to anything: pages, and objects by a part of a name or an address.

import { read } from "../core/api.js";
import { h, render } from "../core/dom.js";
import { paced } from "../core/live.js";
import { go, to } from "../core/place.js";
import { shortened, words } from "../core/words.js";
import { modal } from "./dialog.js";
import { name, quiet } from "./widgets.js";

/** `pages` are pairs of a path and a title. */
export function search(pages) {
  if (document.querySelector("dialog")) return;
  const dialog = modal("search", "Search");
  let [text, found, chosen, note] = ["", [], 0, ""];

  /** Enter was pressed before the results had arrived. */
  let isEnterDue = false;

  const choices = () => [
    ...pages
      .filter(([, title]) => title.toLowerCase().startsWith(text.toLowerCase()))
      .map(([path, title]) => ({ path, title, kind: "page" })),
    ...found,
  ];

  const find = paced(async () => {
    const asked = text;
    const answer = asked
      ? await read("search", { q: asked, limit: 12 }).catch((problem) => ({ items: [], problem }))
      : { items: [] };
    if (asked !== text) return;
    found = answer.items.map(({ object, by }) => {
      const [kind, title] = object.split(/\/(.*)/s);
      return {
        path: object,
        kind,
        title: kind === "record" ? title.split("/")[1] : title,
        by: by !== title && shortened(by, 40),
      };
    });
    if (isEnterDue && found.length) return open(found[0]);
    note =
      answer.problem?.message ??
      (answer.more ? "More results available. Keep typing to narrow the search." : choices().length ? "" : "No results.");
    draw();
  });

  function open(choice) {
    dialog.close();
    go(to(choice.path));
  }

  function oninput({ target }) {
    [text, found, chosen, note] = [target.value.trim(), [], 0, ""];
    draw();
    find();
  }

  function onkeydown(event) {
    const [all, step] = [choices(), { ArrowDown: 1, ArrowUp: -1 }[event.key]];
    isEnterDue = event.key === "Enter" && !all.length;
    if (!all.length || !(step || event.key === "Enter")) return;
    event.preventDefault();
    if (!step) return open(all[chosen]);
    chosen = (chosen + step + all.length) % all.length;
    draw();
  }

  function draw() {
    const all = choices();
    const option = (choice, index) =>
      h(
        "li",
        { id: `choice-${index}`, role: "option", "aria-selected": String(index === chosen), onclick: () => open(choice) },
        quiet(words(choice.kind)),
        name(choice.title),
        choice.by && h("bdi.quiet", choice.by),
      );
    const input = {
      role: "combobox",
      placeholder: "Search names, addresses, DNS records, files and settings",
      spellcheck: "false",
      "aria-label": "Search",
      "aria-controls": "choices",
      "aria-expanded": String(all.length > 0),
      "aria-activedescendant": all.length > 0 && `choice-${chosen}`,
      oninput,
      onkeydown,
    };
    const list = { id: "choices", role: "listbox", "aria-label": "Pages and objects", hidden: !all.length };
    render(dialog, h("input", input), h("ul", list, all.map(option)), h("p.quiet", { role: "status" }, note));
  }

  dialog.onclick = ({ target }) => target === dialog && dialog.close();
  draw();
  dialog.showModal();
}
