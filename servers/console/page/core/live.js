// @ts-nocheck
// Keeps a page current. It is read, then the journal is followed from there, and at each event it is read again: so a page has
// no model of its own that could differ from the node's.
//
// Over HTTP/1.1 a browser has six connections to a node for all its tabs. So only the tab that was used last holds streams open;
// others that can be seen ask every two seconds, and hidden ones rest.

import { lines, now, pause, send } from "./api.js";

const POLL_MS = 2000;
/** A node reports every two seconds while it hears from a leader. */
const SILENCE_MS = 5000;

const tabs = new BroadcastChannel("onward.streams");

export const live = {
  /** The last revision that the page knows of. */
  revision: 0,
  /** Since when the page may be out of date, in ms; null while it is not. */
  lostAt: null,
  /** Whether this tab may hold streams open. */
  streams: false,
  /** Fires `turn` when that changes, or the tab is shown or hidden. */
  changes: new EventTarget(),
};

function turn(streams) {
  live.streams = streams;
  live.changes.dispatchEvent(new Event("turn"));
}

function claim() {
  if (document.hidden) return turn(false);
  tabs.postMessage("streams");
  if (!live.streams) turn(true);
}

tabs.onmessage = () => live.streams && turn(false);
document.addEventListener("visibilitychange", claim);
for (const use of ["focus", "pointerdown", "keydown"]) addEventListener(use, () => live.streams || claim());
claim();

/** A signal that aborts with `signal`, and at the next turn. */
export function untilTurn(signal) {
  const round = new AbortController();
  const options = { signal: round.signal };
  signal.addEventListener("abort", () => round.abort(), options);
  live.changes.addEventListener("turn", () => round.abort(), options);
  return round;
}

/**
 * Until `signal` aborts: calls `reload` at first and whenever something of `topic` (`area`, `object`) may have changed, and `report`
 * whenever `live` has.
 */
export async function follow(topic, signal, reload, report) {
  let heardAt = now();
  const hear = (revision) => {
    heardAt = now();
    Object.assign(live, { revision, lostAt: null });
    report();
  };
  while (!signal.aborted) {
    const round = untilTurn(signal);
    try {
      // The revision is asked for first: all that comes after it is either in what is read, or in the stream.
      const { revision, age_ms } = await send("GET", "whoami", { query: { consistency: "local" } });
      if (age_ms > SILENCE_MS) live.lostAt ??= now() - age_ms;
      else hear(revision);
      reload();
      if (document.hidden) await new Promise((resolve) => round.signal.addEventListener("abort", resolve));
      else await (live.streams ? stream : poll)({ ...topic, after: revision }, round.signal, reload, hear);
    } catch (problem) {
      if (round.signal.aborted) continue;
      if (problem.code === "query_invalid") {
        // The address names nothing that could exist, which the page says itself.
        topic = { area: "system" };
        continue;
      }
      live.lostAt ??= heardAt;
      report();
      await pause(1000);
    } finally {
      round.abort();
    }
  }
}

async function stream(query, signal, reload, hear) {
  for await (const some of lines("events", { ...query, brief: true }, signal, SILENCE_MS)) {
    if (some.includes("event: revision")) reload();
    const id = some.findLast((line) => line.startsWith("id: "));
    if (id) hear(Number(id.slice(4)));
  }
}

async function poll(query, signal, reload, hear) {
  let after = query.after;
  for (await pause(POLL_MS); !signal.aborted; await pause(POLL_MS)) {
    const page = await send("GET", "timeline", { query: { ...query, after, limit: 1, consistency: "local" } });
    if (page.age_ms > SILENCE_MS) throw new Error("The node has lost contact with the leader.");
    if (page.items.length || page.next_before) reload();
    hear((after = page.revision));
  }
}

/** Runs `work` now, or once more after the run that is under way; and rests between runs, longer after slow ones. */
export function paced(work) {
  let [isRunning, isDue] = [false, false];
  return async () => {
    isDue = true;
    if (isRunning) return;
    for (isRunning = true; isDue;) {
      isDue = false;
      const began = performance.now();
      await work();
      await pause(Math.max(150, 3 * (performance.now() - began)));
    }
    isRunning = false;
  };
}
