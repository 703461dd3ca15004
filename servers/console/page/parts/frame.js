// @ts-nocheck
// What is around every page, and the page of who is not signed in.

import { h } from "../core/dom.js";
import { live } from "../core/live.js";
import { past, to } from "../core/place.js";
import { mayRead, session, signIn, signOut, startSso } from "../core/session.js";
import { moment, number } from "../core/words.js";
import { badge } from "./alarms.js";
import { search } from "./search.js";
import { timeBar } from "./time.js";
import { button, code, notice, prose, state } from "./widgets.js";

/** By group: the path, the title, and the kinds of which a person has to see one. */
const MENU = {
  "": [
    ["", "Overview"],
    ["alarms", "Alarms"],
    ["apps", "Apps", "app"],
    ["timeline", "Timeline"],
  ],
  Infrastructure: [
    ["machines", "Machines", "machine"],
    ["nodes", "Nodes", "cluster"],
    ["pools", "Node pools", "cluster"],
    ["networks", "Networks", "network"],
    ["names", "DNS", "zone", "service"],
    ["certificates", "Certificates", "cluster"],
  ],
  Data: [
    ["objects", "Objects", "storage", "file"],
    ["keys", "Keys", "kv"],
    ["backups", "Backups", "backup"],
  ],
  Administration: [
    ["teams", "Teams", "team"],
    ["access", "Access", "token", "role", "secret"],
    ["notifications", "Notifications", "cluster"],
    ["settings", "Settings", "settings"],
    ["upgrades", "Upgrades", "cluster"],
    ["standby", "Standby site", "cluster"],
  ],
};

const visible = (pages) => pages.filter(([, , ...kinds]) => !kinds.length || kinds.some((kind) => mayRead(kind)));
const sections = () => visible(Object.values(MENU).flat());

/** On a narrow screen, the menu is behind a button. */
let isMenuOpen = false;
addEventListener("hashchange", () => (isMenuOpen = false));

function menu(section) {
  const item = ([path, title]) => {
    const count = path === "alarms" && badge.count > 0 && { "data-count": number(badge.count), class: badge.isCritical && "bad" };
    return h("a", { href: to(path), "aria-current": path === section && "page", ...count }, title);
  };
  const group = ([title, pages]) => visible(pages).length > 0 && [title && h("p", title), visible(pages).map(item)];
  return h("nav.menu", { "aria-label": "Pages", class: isMenuOpen && "open" }, Object.entries(MENU).map(group));
}

addEventListener("keydown", (event) => {
  const isTyping = event.target.matches("input:not([type=range]), textarea, select");
  const isCalled = (event.key === "/" && !isTyping) || (event.key === "k" && (event.ctrlKey || event.metaKey));
  if (!isCalled || !session.who) return;
  event.preventDefault();
  search(sections());
});

/** `others` are the addresses of the other nodes, for when this one is gone. */
export function frame({ section, manual, content, isLoading, others, redraw }) {
  const toggleMenu = () => {
    isMenuOpen = !isMenuOpen;
    redraw();
  };
  const { token } = session.who;
  const isLost = live.lostAt != null;
  const elsewhere = others.map((url) => [" ", h("a", { href: `${url}/ui/${location.hash}` }, new URL(url).host)]);
  return [
    h(
      "header",
      button("Skip to content", () => document.querySelector("h1")?.focus(), { class: "skip" }),
      h(
        "div.top",
        h("a.brand", { href: to("") }, "onward"),
        button("Menu", toggleMenu, { class: "toggle", "aria-expanded": String(isMenuOpen) }),
        h(
          "button.find",
          { type: "button", onclick: () => search(sections()) },
          "Search",
          h("kbd", { "aria-hidden": "true" }, "/"),
        ),
        h("a.help", { href: `manual/${manual ?? "README.md"}`, target: "_blank" }, "Manual"),
        token && h("span.person", h("bdi", token.name.split(":")[0]), button("Sign out", signOut, { class: "plain" })),
        h("span.live", connectionState()),
      ),
      timeBar(redraw),
      h(
        "div.lost",
        { role: "status" },
        isLost &&
          notice(
            "bad",
            "This node is unreachable or has lost contact with the leader. The page may be out of date.",
            others.length > 0 && [" Other nodes:", elsewhere],
          ),
      ),
    ),
    menu(section),
    h("main", { "aria-busy": String(isLoading) }, content),
  ];
}

function connectionState() {
  if (live.lostAt != null) return state(`Offline since ${moment(live.lostAt)}`, "bad");
  return past() ? state("Viewing the past", "idle") : state(`Live at rev. ${number(live.revision)}`, "well");
}

const signInTrouble = () => session.trouble && h("div", { role: "alert" }, notice("bad", prose(session.trouble)));

/** Approves `onward login --sso`. */
export function approvalPage({ hash, name }) {
  if (name)
    return h("main.gate", h("h1", "onward"), h("p", "The CLI is signed in as ", h("bdi", name), ". You can close this tab."));
  const onsubmit = (event) => {
    event.preventDefault();
    startSso({ hash, code: event.target.elements.code.value });
  };
  return h(
    "main.gate",
    h(
      "form",
      { onsubmit },
      h("h1", "onward"),
      h("p", "Enter the code that ", code("onward login --sso"), " shows in your own terminal."),
      h("p.quiet", "Do not enter a code that somebody sent you. That would give them your access."),
      h(
        "label",
        h("span", "Code"),
        h("input", { name: "code", required: true, autocomplete: "off", mount: (input) => input.focus() }),
      ),
      signInTrouble(),
      h("button.primary", "Approve"),
    ),
  );
}

/** Shown while a visitor of an app passes through the console, and if their sign-in fails. */
export function visitPage() {
  return h(
    "main.gate",
    h("h1", "onward"),
    session.trouble ? [signInTrouble(), button("Try again", () => startSso(), { class: "primary" })] : h("p", "Signing in…"),
  );
}

export function signInPage() {
  const onsubmit = (event) => {
    event.preventDefault();
    signIn(event.target.elements.token.value.trim());
  };
  const token = {
    name: "token",
    type: "password",
    required: true,
    autocomplete: "current-password",
    mount: (input) => input.focus(),
  };
  return h(
    "main.gate",
    h(
      "form",
      { onsubmit },
      h("h1", "onward"),
      session.ssoUrl && button("Sign in with single sign-on", () => startSso(), { class: "primary" }),
      h("label", h("span", "Token"), h("input", token)),
      signInTrouble(),
      h("button", { class: !session.ssoUrl && "primary" }, "Sign in"),
      h("p.quiet", "Already logged in with the CLI? Run ", code("onward console"), " to sign in automatically."),
    ),
  );
}
