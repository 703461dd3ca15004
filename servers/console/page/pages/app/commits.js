// What people recognize a deploy by.

import { h } from "../../core/dom.js";
import { commit, shortened } from "../../core/words.js";
import { name, quiet } from "../../parts/widgets.js";

/**
 * The commit's hash, subject and author. An image or an archive has only its digest.
 * @param {Schemas["DeploySummary"]} deploy
 * @returns {View}
 */
export const describeCommit = (deploy) => [
  deploy.commit && h("code", commit(deploy.commit)),
  deploy.subject && [" ", name(deploy.subject)],
  deploy.author && quiet(" by ", name(deploy.author)),
];

/**
 * The commit, unless the deploy changed only the configuration.
 * @param {Schemas["DeploySummary"]} deploy
 * @returns {View}
 */
export function describeChange(deploy) {
  if (!deploy.changed?.length) return describeCommit(deploy);
  return ["Configuration: ", name(shortened(deploy.changed.join(", "), 100))];
}
