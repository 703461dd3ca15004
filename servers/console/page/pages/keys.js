// @ts-nocheck
// Keys by folder, and one key with its value.

import { optional, path, read, write } from "../core/api.js";
import { h } from "../core/dom.js";
import { to } from "../core/place.js";
import { mayWrite } from "../core/session.js";
import { count, number, size } from "../core/words.js";
import { overwriteWarning, reviewManifest } from "../parts/changes.js";
import { copyButton } from "../parts/copy.js";
import { ask } from "../parts/dialog.js";
import { readWhy, revertButton, why } from "../parts/events.js";
import { folder, readFolder } from "../parts/folder.js";
import { numeric } from "../parts/list.js";
import { button, heading, link, name, quiet, section } from "../parts/widgets.js";
import { absent } from "./timeline.js";

/** `kv/watch` is the stream of changes, unless a letter of it is encoded. */
const route = (key) => (key === "watch" ? "kv/%77atch" : path`kv/${key}`);

export const keys = {
  section: "keys",
  manual: "guides/key-value.md",
  title: () => "Keys",
  topic: () => ({ area: "kv" }),
  load: () => readFolder("kv"),

  view(page, { query: { prefix } }) {
    const cells = {
      Value: (pair) => (pair.begins == null ? quiet("binary data") : h("code.cut", pair.begins)),
      "Size#?": numeric((pair) => pair.size, size),
      "Revision#?": numeric((pair) => pair.modified, number),
    };
    return [
      heading("Keys", null, mayWrite("kv") && button("Add key", () => put({ key: prefix }))),
      folder(page, (pair, label) => link("kv", pair.name, label), cells, "No keys yet."),
    ];
  },
};

export const key = {
  section: "keys",
  manual: "guides/key-value.md",
  title: ({ name }) => name,
  topic: ({ name }) => ({ object: `kv/${name}` }),

  async load({ name }) {
    const [pair, story] = await Promise.all([optional(read(route(name))), readWhy(`kv/${name}`)]);
    return { pair, story };
  },

  view({ pair, story }, at) {
    if (!pair) return absent(at, story);
    const { key, value, modified } = pair;
    const apply = () => write("DELETE", route(key), undefined, { expect: modified });
    const actions = mayWrite("kv", key) && [
      value != null && button("Edit", () => put(pair)),
      button("Delete", () => ask({ title: `Delete ${key}`, verb: "Delete", danger: true, done: `Deleted ${key}`, apply })),
    ];
    const above = h("a", { href: to("keys", { prefix: key.slice(0, key.lastIndexOf("/") + 1) }) }, "Parent directory");
    return [
      heading(name(key), [quiet(`Written ${count(pair.version, "time")}`), above], actions, revertButton("kv", key)),
      section(
        value == null ? "Value (base64)" : "Value",
        h("pre.screen", { tabindex: 0, role: "group", "aria-label": "Value" }, value ?? pair.value_base64),
        copyButton(value ?? pair.value_base64, "value"),
      ),
      why(`kv/${key}`, story),
    ];
  },
};

/** The review shows the value that would be replaced as it is then, so two editors do not overwrite each other unseen. */
function put(pair) {
  ask({
    title: pair.modified ? `Edit ${pair.key}` : "Add key",
    fields: {
      ...(!pair.modified && { key: { label: "Key", value: pair.key } }),
      value: { label: "Value", type: "text area", value: pair.value, optional: true },
    },
    verb: "Save",
    done: ({ key = pair.key }) => `Saved ${key}`,
    async review({ key = pair.key, value }) {
      // A text area turns CRLF into LF.
      const usesCrlf = pair.value?.includes("\r\n") && !/(?<!\r)\n/.test(pair.value);
      const { plan, view, apply } = await reviewManifest([
        { kind: "kv", key, value: usesCrlf ? value.replaceAll("\n", "\r\n") : value },
      ]);
      const isOutdated = apply && pair.modified && plan.steps[0].before?.value !== pair.value;
      return { view: [isOutdated && overwriteWarning("this key"), view], apply };
    },
  });
}
