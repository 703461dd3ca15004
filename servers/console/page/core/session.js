// @ts-nocheck
// Who is signed in, and what they may do. The browser keeps a session, never the token, and only while a tab is open: a new tab
// asks the others. There are no cookies, which would also go to the apps on other ports of the node.

import { connection, pause, readPresent, send } from "./api.js";
import { past } from "./place.js";

const STORED = "onward.session";
const FLOW = "onward.flow";
const tabs = new BroadcastChannel(STORED);

export const session = {
  /** @type {Schemas["WhoAmI"] | null} The answer of `/v1/whoami`; null while nobody is signed in. */
  who: null,
  /** Why nobody is. */
  trouble: "",
  /** The console at which single sign-on starts, if the site has it. */
  ssoUrl: null,
  /** A sign-in of the CLI: the `hash` that awaits approval, or the `name` of the approved session. */
  cli: null,
  /** A sign-in to an app: the URL of the `app`, and the hash that identifies the `browser` there. */
  visit: null,
  /** Called when another tab signs in or out, and when the session ends. */
  onchange() {},
};

function keep(secret) {
  connection.secret = secret;
  if (secret) sessionStorage.setItem(STORED, secret);
  else sessionStorage.removeItem(STORED);
}

function end(trouble = "") {
  keep(null);
  Object.assign(session, { who: null, trouble });
  session.onchange();
  identify().then(() => session.onchange());
}

connection.onrefused = (problem) => end(problem.message);

tabs.onmessage = async ({ data }) => {
  if (data.asks && connection.secret) tabs.postMessage({ secret: connection.secret });
  if (data.signedOut) end();
  if (data.secret && !connection.secret) {
    keep(data.secret);
    await identify();
    session.onchange();
  }
};

/** Asks the node who the caller is. */
export async function identify() {
  try {
    const isStranger = !connection.secret && !session.who && (await send("GET", "access")).required;
    if (isStranger) session.ssoUrl = (await send("GET", "sso")).console_url;
    else session.who = await readPresent("whoami");
  } catch (problem) {
    if (!session.who) session.trouble = problem.message;
  }
}

async function begin(opening) {
  try {
    const { secret, name } = await opening;
    if (!secret) return void (session.cli = { name });
    keep(secret);
    tabs.postMessage({ secret });
  } catch (problem) {
    session.trouble = problem.message;
  }
}

/** Sends the browser to the identity provider. `approval` has the hash and the code of a CLI that is signing in. */
export async function startSso(approval = {}) {
  // The provider returns to one address, and only that origin can read the stored flow.
  if (session.ssoUrl && new URL(session.ssoUrl).origin !== location.origin) return location.assign(`${session.ssoUrl}#sso`);
  try {
    const { url, flow } = await send("POST", "sso/start", { body: approval, secret: null });
    const page = approval.hash ? `#login=${approval.hash}` : location.hash;
    sessionStorage.setItem(FLOW, JSON.stringify({ flow, page, visit: session.visit }));
    // The Back button must skip a page that redirects immediately.
    location[session.visit ? "replace" : "assign"](url);
  } catch (problem) {
    session.trouble = problem.message;
    session.onchange();
  }
}

/** Passes the identity provider's response to the server. */
async function finishSso(response) {
  const { flow, page = "#/", visit = null } = JSON.parse(sessionStorage.getItem(FLOW)) ?? {};
  sessionStorage.removeItem(FLOW);
  history.replaceState(null, "", location.pathname + page);
  session.visit = visit;
  if (!flow) {
    session.trouble = "This sign-in was started in another tab. Sign in again.";
  } else if (response.has("error")) {
    session.trouble = `The identity provider refused the sign-in: ${response.get("error_description") ?? response.get("error")}`;
  } else {
    const body = { flow, code: response.get("code") ?? "", state: response.get("state") };
    await (visit ? returnToApp(body) : begin(send("POST", "sso/finish", { body, secret: null })));
  }
}

async function returnToApp(response) {
  try {
    const { url } = await send("POST", "sso/visit", { body: { response, ...session.visit }, secret: null });
    location.replace(url);
  } catch (problem) {
    session.trouble = problem.message;
  }
}

/** Takes up the session of the link, of this tab, or of another one. */
export async function resume() {
  const ticket = location.hash.match(/^#ticket=(.+)/)?.[1];
  connection.secret = sessionStorage.getItem(STORED);
  session.cli = session.visit = null;
  const response = new URLSearchParams(location.search);
  if (response.has("state")) {
    await finishSso(response);
  } else if (location.hash.startsWith("#app=")) {
    const parameters = new URLSearchParams(location.hash.slice(1));
    session.visit = { app: parameters.get("app"), browser: parameters.get("browser") ?? "" };
    await startSso();
  } else if (location.hash === "#sso") {
    history.replaceState(null, "", "#/");
    if (!connection.secret) await startSso();
  } else if (ticket) {
    history.replaceState(null, "", "#/");
    await begin(send("POST", "tickets/redeem", { body: { ticket }, secret: null }));
  } else if (!connection.secret) {
    tabs.postMessage({ asks: true });
    // Another tab answers within a few milliseconds. Only a site with TLS has sessions.
    if (location.protocol === "https:") await pause(100);
  }
  const hash = location.hash.match(/^#login=(\w+)$/)?.[1];
  if (hash) session.cli ??= { hash };
  await identify();
}

export async function signIn(token) {
  session.trouble = /^[!-~]+$/.test(token) ? "" : "Invalid token. A token contains only ASCII letters, digits and punctuation.";
  if (!session.trouble) await begin(send("POST", "sessions", { secret: token }));
  if (connection.secret) await identify();
  session.onchange();
}

export async function signOut() {
  let trouble = "";
  // Only the name of a single sign-on session contains a colon.
  if (session.who.token.name.includes(":")) {
    await send("DELETE", "sso/session").catch((problem) => {
      if (problem.status !== 401) trouble = `Signed out here, but the session stays valid until it expires: ${problem.message}`;
    });
  }
  tabs.postMessage({ signedOut: true });
  end(trouble);
}

/** Whether a rule has the verb for the object; without a name, for some of the kind. The node decides all the same. */
function allows(verb, kind, name) {
  return session.who.rules.some((rule) => {
    const [, verbs, ruleKind, pattern = "*"] = rule.match(/^(\S+) ([^/]+)(?:\/(.*))?$/s);
    const isNamed = name == null || (pattern.endsWith("*") ? name.startsWith(pattern.slice(0, -1)) : name === pattern);
    return verbs.split(",").includes(verb) && (!kind || ["*", kind, `app_${kind}`].includes(ruleKind)) && isNamed;
  });
}

export const mayRead = (kind, name) => allows("read", kind, name);

/** Nobody writes in the past. */
export const mayWrite = (kind, name) => !past() && allows("write", kind, name);

/** Bringing back is a write in the present, that is asked for from the past. */
export const mayRevert = (kind, name) => allows("write", kind, name);
