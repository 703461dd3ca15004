// The log of an app or a build, with times, a search and a download.

import { lines, path, pause } from "../core/api.js";
import { h, render } from "../core/dom.js";
import { live, untilTurn } from "../core/live.js";
import { download } from "./copy.js";
import { Screen, screenElement } from "./output.js";
import { toast } from "./toast.js";
import { button } from "./widgets.js";

/** A node sends a sign of life more often than this. */
const SILENCE_MS = 30_000;
const CLOCK = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });

/** @typedef {Params<"get", "/v1/apps/{app}/logs">} Source */

/**
 * Splits a part into texts, each with the prefix of the lines that begin in it.
 * @param {Schemas["LogPart"]} part
 * @param {(time: string) => string} formatTime
 * @returns {[string, string][]}
 */
function chunks(part, formatTime) {
  const bytes = part.text_base64
    ? Uint8Array.from(atob(part.text_base64), (char) => char.charCodeAt(0))
    : new TextEncoder().encode(part.text ?? "");
  const replica = part.instance ? `${replicaOf(part).padEnd(7)} ` : "";
  const decoder = new TextDecoder();
  let start = 0;
  const ranges = [...(part.times ?? []), { at: "", bytes: bytes.length }];
  return ranges.flatMap((range) => {
    const text = decoder.decode(bytes.subarray(start, (start += range.bytes)), { stream: true });
    return text ? [[text, (range.at && `${formatTime(range.at)}  `) + replica]] : [];
  });
}

/** @param {Schemas["LogPart"]} part */
const replicaOf = (part) => (part.instance ? `${part.process ?? "web"}.${part.instance}` : "");

/**
 * @param {Source} source
 * @param {Record<string, unknown>} query
 * @param {AbortSignal} signal
 * @returns {AsyncGenerator<Schemas["LogPart"]>}
 */
async function* parts({ app, ...which }, query, signal) {
  for await (const some of lines(path`apps/${app}/logs`, { ...which, ...query }, signal, SILENCE_MS)) {
    for (const line of some) yield JSON.parse(line);
  }
}

/**
 * @param {Source} source
 * @param {number} count The number of earlier lines.
 * @param {Screen} screen
 * @param {AbortSignal} signal
 */
async function follow(source, count, screen, signal) {
  let cursor = "";
  let lastNote = "";
  /** @param {string} text */
  const note = (text) => text !== lastNote && screen.note(`(${(lastNote = text)})`);
  while (!signal.aborted) {
    const [round, isStreaming] = [untilTurn(signal), live.streams];
    try {
      const query = { follow: isStreaming, ...(cursor ? { cursor } : { lines: count }) };
      for await (const part of document.hidden ? [] : parts(source, query, round.signal)) {
        for (const [text, prefix] of chunks(part, (time) => CLOCK.format(new Date(time)))) screen.write(text, prefix);
        const event = part.ended ?? part.problem;
        if (event) note(`${replicaOf(part) || (source.build ? "build" : "log")}: ${event}`);
        cursor = part.cursor ?? cursor;
        if (part.end && isStreaming) return;
      }
    } catch (error) {
      const { status, message } = /** @type {Error & { status: number }} */ (error);
      if (status >= 400 && status < 500) note(message);
    } finally {
      if (!round.signal.aborted) await pause(2000);
      round.abort();
    }
  }
}

/**
 * Saves all that the nodes have retained of this log, not only the lines on the screen.
 * @param {Source} source
 */
async function save(source) {
  const texts = [];
  let isLineStart = true;
  for await (const part of parts(source, { lines: "all" }, new AbortController().signal)) {
    for (const [text, prefix] of chunks(part, (time) => time)) {
      texts.push((isLineStart ? prefix : "") + text.replace(/\n(?!$)/g, `\n${prefix}`));
      isLineStart = text.endsWith("\n");
    }
    if (part.problem) texts.push(`(${part.problem})\n`);
  }
  download(new Blob(texts, { type: "text/plain" }), `${source.app}${source.build ? `-build-${source.build}` : ""}.log`);
}

/**
 * @param {Source} source
 * @param {"short" | "tall"} height
 * @returns {Tree}
 */
export function log(source, height) {
  /** @param {HTMLElement} element */
  function mount(element) {
    /** @param {{ target: HTMLInputElement }} event */
    const oninput = ({ target }) => Object.assign(screen, { wanted: target.value.toLowerCase() }).show();
    const tools = h(
      "div.tools",
      h("input", { type: "search", placeholder: "Search this log", "aria-label": "Search this log", oninput }),
      button("Download", () => save(source).catch((error) => toast(`Cannot download the log: ${error.message}`))),
    );
    render(element, height === "tall" && tools, screenElement("Logs"));
    const screen = new Screen(element.querySelector("pre"));
    const gone = new AbortController();
    follow(source, height === "tall" ? 2000 : 100, screen, gone.signal);
    return () => gone.abort();
  }
  return h("div.output.log", { key: JSON.stringify([source, height]), class: height, mount });
}
