// Requests whose parameters, bodies and responses are checked against the OpenAPI document.

import { read, readAll, send, write } from "./api.js";

/**
 * Fills the parameters of `route` in, and returns the others as the query.
 * @param {string} route
 * @param {unknown} params
 * @returns {[string, Record<string, unknown>]}
 */
function resolve(route, params) {
  const query = Object.fromEntries(Object.entries(params ?? {}));
  const path = route.replace("/v1/", "").replace(/\{\*?(\w+)\}/g, (_, name) => {
    const value = encodeURIComponent(query[name]);
    delete query[name];
    return value;
  });
  return [path, query];
}

/**
 * Reads as of the moment that the page shows.
 * @template {Route<"get">} P
 * @param {P} route
 * @param {Params<"get", P>} [params]
 * @returns {Promise<ResponseOf<"get", P>>}
 */
export const get = (route, params) => read(...resolve(route, params));

/**
 * As `get`, with `null` for an object that does not exist.
 * @template {Route<"get">} P
 * @param {P} route
 * @param {Params<"get", P>} [params]
 * @returns {Promise<ResponseOf<"get", P> | null>}
 */
export const find = (route, params) => get(route, params).catch((error) => (error.status === 404 ? null : Promise.reject(error)));

/**
 * Reads all pages of a list.
 * @template {Route<"get">} P
 * @param {P} route
 * @param {Params<"get", P>} [params]
 * @returns {Promise<ItemOf<P>[]>}
 */
export const list = (route, params) => readAll(...resolve(route, params));

/**
 * Sends a request that changes nothing in the log. It always concerns the present.
 * @template {Method} M
 * @template {Route<M>} P
 * @param {M} method
 * @param {P} route
 * @param {Params<M, P>} [params]
 * @param {RequestOf<M, P>} [body]
 * @returns {Promise<ResponseOf<M, P>>}
 */
export function call(method, route, params, body) {
  const [path, query] = resolve(route, params);
  return send(method.toUpperCase(), path, { query, body });
}

/**
 * Writes once, with retries. With `expect`, only if the object was last modified at that revision.
 * @template {Method} M
 * @template {Route<M>} P
 * @param {M} method
 * @param {P} route
 * @param {Params<M, P>} [params]
 * @param {RequestOf<M, P>} [body]
 * @param {number} [expect]
 * @returns {Promise<ResponseOf<M, P>>}
 */
export function change(method, route, params, body, expect) {
  const [path, query] = resolve(route, params);
  return write(method.toUpperCase(), path, body, { query, expect });
}
