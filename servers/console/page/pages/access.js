// @ts-nocheck
// Tokens, roles and secrets.

import { base64url, hex, now, path, readAll, write } from "../core/api.js";
import { h } from "../core/dom.js";
import { mayRead, mayWrite, session } from "../core/session.js";
import { hourOf, linesOf, number, shortened } from "../core/words.js";
import { copyButton } from "../parts/copy.js";
import { ask } from "../parts/dialog.js";
import { AREAS } from "../parts/events.js";
import { numeric, sortable } from "../parts/list.js";
import { button, heading, link, name, prose, quiet, rowButton, section, state, when } from "../parts/widgets.js";

const ROWS = 20;

export const access = {
  section: "access",
  manual: "guides/access-control.md",
  title: () => "Access",
  topic: () => ({ area: AREAS.access }),

  async load() {
    const [tokens, roles, secrets] = await Promise.all(
      ["token", "role", "secret"].map((kind) => mayRead(kind) && readAll(`${kind}s`)),
    );
    return { tokens, roles, secrets };
  },

  view({ tokens, roles, secrets }) {
    // Without access, only the socket of a server sets it up.
    const may = (kind, name) => session.who.token && mayWrite(kind, name);
    const tokenCells = {
      Token: (one) => link("token", one.name),
      Roles: (one) => one.roles.join(", "),
      "Expires?": (one) => (one.expired ? state("expired", "bad") : (when(one.expires) ?? "never")),
      "Created by?": (one) => one.created_by,
      "Last used?": { show: (one) => one.last_used && hourOf(one.last_used), by: (one) => one.last_used },
      actions:
        may("token") &&
        ((one) =>
          may("token", one.name) &&
          removal(
            "Revoke",
            "token",
            one,
            `${one.name === session.who.token.name ? "You are signed in with this token. " : ""}All requests, streams, sessions and invitations of this token end immediately.${createdBy(tokens, one)}`,
          )),
    };
    const roleCells = {
      Role: (one) => (one.built_in ? one.name : link("role", one.name)),
      Rules: (one) => rules(one.rules),
      actions:
        may("role") &&
        ((one) =>
          !one.built_in &&
          may("role", one.name) && [rowButton("Edit", one.name, () => setRole(one)), removal("Delete", "role", one)]),
    };
    const secretCells = {
      Secret: (one) => link("secret", one.name),
      "Revision#": numeric((one) => one.modified, number),
      actions:
        may("secret") && ((one) => may("secret", one.name) && removal("Remove", "secret", one, "The value cannot be recovered.")),
    };
    const list = (key, items, cells) => sortable(key, items, cells, "None.", ROWS);
    return [
      heading("Access", !session.who.token && quiet(prose("Access control is off. Run `onward secure` to enable it."))),
      tokens &&
        section(
          "Tokens",
          list("tokens", tokens, tokenCells),
          may("token") && roles && button("New token", () => createToken(roles)),
        ),
      roles && section("Roles", list("roles", roles, roleCells), may("role") && button("New role", () => setRole())),
      secrets && section("Secrets", list("secrets", secrets, secretCells), may("secret") && button("Set secret", putSecret)),
    ];
  },

  fixes: { new_token: ({ roles }) => roles && createToken(roles) },
};

/** Names the tokens that a token has created, which outlast its revocation. */
function createdBy(tokens, creator) {
  const names = tokens.filter((one) => one.created_by === creator.name && one.created > creator.created).map((one) => one.name);
  return names.length > 0 ? ` The tokens that it created stay valid: ${shortened(names.join(", "), 400)}.` : "";
}

/** A line for each set of verbs. */
function rules(all) {
  const byVerbs = Map.groupBy(all, (rule) => rule.split(" ")[0]);
  const objects = (verbs, some) => some.map((rule) => rule.slice(verbs.length + 1).replace(/^(\w+)\/\*$/, "$1")).join(", ");
  return [...byVerbs].map(([verbs, some]) => h("div", quiet(`${verbs} `), name(shortened(objects(verbs, some), 400))));
}

function removal(verb, kind, { name, modified }, about) {
  // Tokens and secrets have no conditional delete.
  const expect = kind === "role" ? modified : undefined;
  const apply = () => write("DELETE", `${kind}s/${encodeURIComponent(name)}`, undefined, { expect });
  return rowButton(verb, name, () =>
    ask({ title: `${verb} ${kind} ${name}`, about, verb, danger: true, done: `${verb}d ${kind} ${name}`, apply }),
  );
}

/** A secret is made here, and only its hash is sent. */
export async function newSecret() {
  if (!crypto.subtle) throw new Error("The browser can create a token only over HTTPS. Use the CLI instead.");
  const secret = `onward_${base64url(crypto.getRandomValues(new Uint8Array(32)))}`;
  return { secret, hash: hex(new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(secret)))) };
}

export const secretView = (text, what) => h("div.revealed", h("pre.secret", text), copyButton(text, what));

async function createToken(roles) {
  const teams = mayRead("team") ? await readAll("teams") : [];
  ask({
    title: "New token",
    fields: {
      name: { label: "Name", hint: "Identifies the user or client in the event log" },
      role: {
        label: "Role",
        options: [...roles.map((role) => role.name), ...teams.map((team) => `team:${team.name}`)],
        value: "reader",
      },
      days: {
        label: "Expires in (days)",
        type: "number",
        min: 1,
        value: 90,
        optional: true,
        hint: "Leave empty for no expiration",
      },
    },
    verb: "Create",
    async apply({ name, role, days }) {
      const { secret, hash } = await newSecret();
      await write("POST", "tokens", { name, hash, roles: [role], expires: days && new Date(now() + days * 86_400_000) });
      return {
        result: [
          h("p", prose(`Token \`${name}\` created. Copy it now. It will not be shown again.`)),
          secretView(secret, "token"),
        ],
      };
    },
  });
}

function setRole(role) {
  const rules = {
    label: "Rules",
    type: "text area",
    value: role?.rules.join("\n"),
    hint: "One per line, such as `read,write app/shop*`",
  };
  ask({
    title: role ? `Edit role ${role.name}` : "New role",
    fields: { ...(!role && { name: { label: "Name" } }), rules },
    verb: "Save",
    done: "Role saved",
    apply: ({ name = role.name, rules }) =>
      write("PUT", path`roles/${name}`, { rules: linesOf(rules) }, { expect: role?.modified ?? 0 }),
  });
}

function putSecret() {
  ask({
    title: "Set secret",
    about: "The value is passed to apps and is never displayed. An existing secret with the same name is replaced.",
    fields: { name: { label: "Name" }, value: { label: "Value", type: "password", autocomplete: "new-password" } },
    verb: "Save",
    done: ({ name }) => `Secret ${name} saved`,
    apply: ({ name, value }) => write("PUT", path`secrets/${name}`, { value }),
  });
}
