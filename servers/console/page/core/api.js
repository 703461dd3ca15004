// @ts-nocheck
// Requests to the node that served the page.

import { past, queryString } from "./place.js";

const ROOT = new URL("../../v1/", import.meta.url);
const PATIENCE_MS = 20_000;
const ATTEMPTS = 8;

/** A no of the API, or with the status 0 the lack of an answer. */
export class Problem extends Error {
  constructor({ status, code, detail }) {
    // The position in a request means nothing to someone who filled in a form.
    super(
      detail
        ?.replace(/^command \d+ of the batch: /, "")
        .replace(/^field `objects\[0\]`: /, "")
        .replace(/(field `)objects\[0\]\./, "$1"),
    );
    Object.assign(this, { status, code });
  }
}

export const connection = {
  /** The secret of the session. */
  secret: null,
  /** Called when the node does not take the secret. */
  onrefused() {},
  /** The revision of this tab's last write, which its reads wait for. */
  written: 0,
  /** How far the node's clock is ahead of the browser's, in ms. */
  skew: 0,
};

/** The time by the node's clock, in ms. */
export const now = () => Date.now() + connection.skew;

export const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** A path whose parameters are each one segment: path`apps/${name}/deploy`. */
export function path(texts, ...values) {
  return String.raw({ raw: texts }, ...values.map(encodeURIComponent));
}

export const address = (route, query = {}) => new URL(route + queryString(query), ROOT);

/** The response, if it is a success. A body is sent as JSON, a `Blob` as it is. */
export async function request(method, route, { query, body, headers, signal, secret = connection.secret } = {}) {
  const isJson = body !== undefined && !(body instanceof Blob);
  const response = await fetch(address(route, query), {
    method,
    signal: signal ?? (body instanceof Blob ? null : AbortSignal.timeout(PATIENCE_MS)),
    cache: "no-store",
    body: isJson ? JSON.stringify(body) : body,
    headers: {
      ...(body !== undefined && { "Content-Type": isJson ? "application/json" : "application/octet-stream" }),
      ...(secret && { Authorization: `Bearer ${secret}` }),
      ...headers,
    },
  }).catch(() => {
    throw new Problem({ status: 0, detail: `${location.host} is not responding` });
  });
  const skew = Date.parse(response.headers.get("Date")) - Date.now();
  connection.skew = Math.abs(skew) > 2000 ? skew : 0;
  if (response.ok) return response;
  const plain = { status: response.status, detail: `${location.host} returned HTTP ${response.status}` };
  const problem = new Problem(await response.json().catch(() => plain));
  if (problem.status === 401 && secret === connection.secret && !route.startsWith("tickets")) connection.onrefused(problem);
  throw problem;
}

/** The JSON of an answer. What may succeed a moment later is tried again. */
export async function send(method, route, options, isPassing = (problem) => problem.code === "history_not_ready") {
  for (let attempt = 1; ; attempt++) {
    try {
      return await (await request(method, route, options)).json();
    } catch (problem) {
      if (attempt === ATTEMPTS || !isPassing(problem)) throw problem;
      await pause(250 * attempt);
    }
  }
}

/** Reads this node's replica, which answers without a majority too; the frame says whether it is current. */
export function readPresent(route, query = {}) {
  const fresh = connection.written ? { at_least: connection.written } : { consistency: "local" };
  return send("GET", route, { query: { ...fresh, ...query } });
}

/** Reads as of the moment that the page shows. */
export const read = (route, query = {}) => readPresent(route, { at: past(), ...query });

/** All items of a list. */
export async function readAll(route, query = {}) {
  const items = [];
  let cursor;
  do {
    const page = await read(route, { ...query, limit: 5000, cursor });
    items.push(...page.items);
    cursor = page.next;
  } while (cursor);
  return items;
}

/** The answer, or nothing where there is no such object. */
export function optional(answer) {
  return answer.catch((problem) => (problem.status === 404 ? null : Promise.reject(problem)));
}

/** Writes once, however often it has to be sent. With `expect`, only if the object was last modified then. */
export async function write(method, route, body, { expect, query } = {}) {
  const headers = { "Idempotency-Key": uuid7(), ...(expect != null && { "If-Match": expect }) };
  const answer = await send(method, route, { body, query, headers }, ({ status }) => [0, 503, 504].includes(status));
  connection.written = Math.max(connection.written, answer.revision ?? 0);
  return answer;
}

export const hex = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");

export const base64url = (bytes) =>
  btoa(String.fromCharCode(...bytes))
    .replaceAll("+", "-")
    .replaceAll("/", "_")
    .replaceAll("=", "");

/** RFC 9562, section 5.7. */
function uuid7() {
  const random = crypto.getRandomValues(new Uint8Array(10));
  random[0] = 0x70 | (random[0] & 0x0f);
  random[2] = 0x80 | (random[2] & 0x3f);
  const digits = now().toString(16).padStart(12, "0") + hex(random);
  return digits.replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}

/** The whole lines of a stream, as many at a time as have come. Gives up on a stream that is silent for `silenceMs`. */
export async function* lines(route, query, signal, silenceMs) {
  const silence = new AbortController();
  const watch = () => setTimeout(() => silence.abort(), silenceMs);
  let [timer, rest] = [watch(), ""];
  const stop = () => silence.abort();
  signal.addEventListener("abort", stop);
  try {
    const response = await request("GET", route, { query, signal: silence.signal });
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
      clearTimeout(timer);
      timer = watch();
      const whole = (rest + chunk.value).split("\n");
      rest = whole.pop();
      yield whole;
    }
  } finally {
    clearTimeout(timer);
    signal.removeEventListener("abort", stop);
    stop();
  }
}
