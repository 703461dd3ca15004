// @ts-nocheck
// Storages of objects, and files.

import { path, readAll, request, write } from "../core/api.js";
import { past, place } from "../core/place.js";
import { mayRead, mayWrite } from "../core/session.js";
import { number, size } from "../core/words.js";
import { download } from "../parts/copy.js";
import { ask } from "../parts/dialog.js";
import { AREAS } from "../parts/events.js";
import { folder, readFolder } from "../parts/folder.js";
import { numeric, sortable } from "../parts/list.js";
import { button, heading, link, name, rowButton, section, state, when } from "../parts/widgets.js";

export const objects = {
  section: "objects",
  manual: "guides/files.md",
  title: () => "Objects and files",
  topic: () => ({ area: AREAS.objects }),

  async load() {
    const [storages, files] = await Promise.all([
      mayRead("storage") && readAll("objects/storages"),
      mayRead("file") && readFolder("files"),
    ]);
    return { storages, files };
  },

  view({ storages, files }) {
    const fileCells = {
      "Size#": numeric((file) => file.size, size),
      "Revision#?": numeric((file) => file.modified, number),
      actions: (file) => [
        !past() && rowButton("Download", file.name, () => get(file)),
        mayWrite("file", file.name) && rowButton("Remove", file.name, () => remove(file)),
      ],
    };
    const upload = mayWrite("file") && button("Upload file", put);
    return [
      heading("Objects and files"),
      storages && section("ZODB storages", storageList(storages)),
      files &&
        section(
          "Files",
          folder(files, (file, label) => link("file", file.name, label), fileCells, "No files yet."),
          upload,
        ),
    ];
  },

  fixes: { pack: (_, at) => pack(at) },
};

function storageList(storages) {
  const quota = ({ settings }) => (settings.quota_mib ? ` of ${size(settings.quota_mib * 2 ** 20)}` : "");
  const cells = {
    Storage: (one) => [
      name(one.name),
      " ",
      (one.packing || one.importing) && state(one.packing ? "packing" : "importing", "fair"),
    ],
    "Size#": { show: (one) => size(one.bytes) + quota(one), by: (one) => one.bytes },
    "Objects#": numeric((one) => one.objects, number),
    "Revisions#?": numeric((one) => one.revisions, number),
    "Last commit#?": (one) => when(one.last_commit),
    actions: mayWrite("storage") && ((one) => mayWrite("storage", one.name) && rowButton("Pack", one.name, () => pack(one))),
  };
  return sortable("storages", storages, cells, "No storages yet. A storage is created when a ZODB client connects.", 20);
}

function pack({ name }) {
  ask({
    title: `Pack ${name}`,
    about: "Permanently deletes old object revisions and unreferenced objects.",
    fields: { days: { label: "Days of history to keep", type: "number", min: 0, value: 7 } },
    verb: "Pack",
    done: `Packing of ${name} started`,
    danger: true,
    apply: ({ days }) => write("POST", path`objects/storages/${name}/pack`, { older_than_s: days * 86_400 }),
  });
}

function put() {
  const { prefix = "" } = place().query;
  ask({
    title: "Upload file",
    fields: {
      file: { label: "File", type: "file" },
      name: { label: "Name", value: prefix, optional: true, hint: "If this ends with `/`, the file's name is appended" },
      replace: { label: "Overwrite existing file", type: "checkbox" },
    },
    verb: "Upload",
    done: ({ file }) => `Uploaded ${file.name}`,
    apply: ({ file, name, replace }) =>
      write("PUT", path`files/${/(^|\/)$/.test(name) ? name + file.name : name}`, file, { expect: replace ? null : 0 }),
  });
}

/** A link cannot send a token, so the page fetches the file and hands it on. */
function get(file) {
  async function apply() {
    const response = await request("GET", path`files/${file.name}`, { signal: new AbortController().signal });
    download(await response.blob(), file.name.split("/").pop());
  }
  ask({ title: `Download ${file.name}`, about: size(file.size), verb: "Download", apply });
}

function remove({ name, modified }) {
  const apply = () => write("DELETE", path`files/${name}`, undefined, { expect: modified });
  ask({
    title: `Remove ${name}`,
    about: "The file's contents cannot be recovered.",
    verb: "Remove",
    danger: true,
    done: `Removed ${name}`,
    apply,
  });
}
