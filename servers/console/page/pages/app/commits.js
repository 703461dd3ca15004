// What people recognize a deploy by.

import { h } from "../../core/dom.js";
import { commit } from "../../core/words.js";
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
