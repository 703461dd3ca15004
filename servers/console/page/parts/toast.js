// Confirms that a change has been made.

const VISIBLE_MS = 6000;

// Screen readers announce changes only in a live region that already exists.
const region = document.body.appendChild(Object.assign(document.createElement("div"), { className: "toast", role: "status" }));
let timer = 0;

/** @param {string} text */
export function toast(text) {
  region.textContent = text;
  clearTimeout(timer);
  timer = setTimeout(() => (region.textContent = ""), VISIBLE_MS);
}
