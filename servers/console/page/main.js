// Shows the page that the address names, and keeps it current.
//
// A page is `{ section, title, topic, load, view }`: `load` reads what it shows, `view` draws that, and `topic` says at which
// events it is read again. One with `everyMs` is also read by the clock, since it shows what the log does not have.

import { send } from "./core/api.js";
import { render } from "./core/dom.js";
import { follow, paced } from "./core/live.js";
import { isRevision, past, place } from "./core/place.js";
import { identify, mayRead, resume, session } from "./core/session.js";
import { access } from "./pages/access.js";
import { app } from "./pages/app.js";
import { apps } from "./pages/apps.js";
import { key, keys } from "./pages/keys.js";
import { machine } from "./pages/machine.js";
import { machines } from "./pages/machines.js";
import { names, service, zone } from "./pages/names.js";
import { objects } from "./pages/objects.js";
import { overview } from "./pages/overview.js";
import { settings } from "./pages/settings.js";
import { difference, story, timeline } from "./pages/timeline.js";
import { approvalPage, frame, signInPage, visitPage } from "./parts/frame.js";
import { readTime } from "./parts/time.js";
import { heading, notice, prose } from "./parts/widgets.js";

const PAGES = new Map(
  Object.entries({
    "": overview,
    ...{ machines, machine, apps, app, names, zone, service, objects, storage: objects },
    ...{ keys, kv: key, access, settings, timeline, difference },
  }),
);
const root = document.getElementById("console");

/** What is on the screen; it stays while the next page is read. */
let shown = null;
let isLoading = false;
let others = [];
let visit = new AbortController();
let isDrawDue = false;

function draw() {
  isDrawDue = false;
  if (session.cli) return render(root, approvalPage(session.cli));
  if (session.visit) return render(root, visitPage());
  if (!session.who) return render(root, signInPage());
  const { page, at, data, problem } = shown ?? {};
  const content = problem ? [heading(page.title(at)), notice("bad", prose(problem.message))] : page?.view(data, at);
  render(root, frame({ section: page?.section, content, isLoading, others, redraw }));
}

function redraw() {
  if (!isDrawDue) requestAnimationFrame(() => isDrawDue && draw());
  isDrawDue = true;
}

function show() {
  visit.abort();
  visit = new AbortController();
  const { signal } = visit;
  if (!session.who || session.cli || session.visit) {
    shown = null;
    document.querySelector("dialog")?.close();
    return draw();
  }
  const at = place();
  const page = PAGES.get(at.kind) ?? story;
  const isOther = shown && (shown.at.kind !== at.kind || shown.at.name !== at.name);
  const reload = paced(async () => {
    if (signal.aborted) return;
    const read = await load(page, at).then(
      (data) => ({ data }),
      (problem) => ({ problem }),
    );
    // While the node is away, what was read last is better than nothing, and the frame says so.
    const isKept = !isLoading && [0, 503].includes(read.problem?.status);
    if (signal.aborted || isKept) return;
    const isFirst = isLoading;
    [shown, isLoading] = [{ page, at, ...read }, false];
    draw();
    if (isFirst) arrive(page.title(at), isOther);
  });
  isLoading = true;
  redraw();
  // The past does not change; the frame still says whether the node is there.
  follow(page.topic(at), signal, () => (!past() || isLoading || shown.problem) && reload(), redraw);
  if (page.everyMs && !past()) repeat(reload, page.everyMs, signal);
  readFrame();
  repeat(readFrame, 20_000, signal);
}

async function load(page, at) {
  if (at.query.at && !isRevision(at.query.at)) {
    throw new Error(`Invalid link: \`${at.query.at}\` is not a revision number. Choose "Back to now" to see the current state.`);
  }
  return page.load(at);
}

function arrive(title, isOtherPage) {
  document.title = `${title} · Onward`;
  if (!isOtherPage) return;
  scrollTo(0, 0);
  document.querySelector("h1")?.focus({ preventScroll: true });
}

function repeat(work, ms, signal) {
  const timer = setInterval(() => document.hidden || work(), ms);
  signal.addEventListener("abort", () => clearInterval(timer));
}

async function readFrame() {
  const readOthers = async () => {
    const { node, members } = await send("GET", "cluster");
    others = members.filter((member) => member.id !== node && /^https?:/.test(member.http_url)).map((member) => member.http_url);
  };
  // The frame keeps what it has where these fail: `follow` tells of a node that is away.
  await Promise.allSettled([readTime(), identify(), mayRead("cluster") && readOthers()]);
  redraw();
}

async function start() {
  await resume();
  show();
}

await start();
session.onchange = show;
addEventListener("hashchange", () =>
  session.cli || session.visit || /^#(ticket=|login=|app=|sso$)/.test(location.hash) ? start() : show(),
);
