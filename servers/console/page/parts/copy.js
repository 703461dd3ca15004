// Copying values, and saving text as a file.

import { h } from "../core/dom.js";
import { shortened } from "../core/words.js";
import { toast } from "./toast.js";

/** @param {string} text */
async function copy(text) {
  if (navigator.clipboard) return navigator.clipboard.writeText(text);
  // The Clipboard API is missing on plain HTTP.
  /** @param {ClipboardEvent} event */
  const fill = (event) => {
    event.clipboardData?.setData("text/plain", text);
    event.preventDefault();
  };
  addEventListener("copy", fill);
  const isCopied = document.execCommand("copy");
  removeEventListener("copy", fill);
  if (!isCopied) throw new Error("the browser refused");
}

/**
 * @param {string} text
 * @param {string} [what] Names a value that must not appear in the button's label.
 * @returns {Tree}
 */
export function copyButton(text, what = shortened(text, 60)) {
  /** @param {MouseEvent} event */
  async function onclick({ currentTarget }) {
    try {
      await copy(text);
    } catch {
      return toast("The browser did not allow copying. Select the text instead.");
    }
    toast("Copied");
    // A dialog dims the confirmation.
    if (currentTarget instanceof Element) currentTarget.animate({ color: "var(--good)", scale: [1.3, 1] }, 600);
  }
  return h("button.copy", { type: "button", title: "Copy", "aria-label": `Copy ${what}`, onclick });
}

/**
 * A value with a button that copies it.
 * @param {string} text
 * @param {View} [shown]
 * @returns {View}
 */
export const copyable = (text, shown = text) => [shown, copyButton(text)];

/** @param {string} text */
export const copyableCode = (text) => copyable(text, h("code", text));

/**
 * @param {Blob} content
 * @param {string} name
 */
export function download(content, name) {
  const href = URL.createObjectURL(content);
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
