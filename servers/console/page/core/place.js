// @ts-nocheck
// Where the person is, and when: all of it stands behind the `#`, so that a link shows a colleague the same.
// The page of an object is at its name in the API, as `#/machine/S1001?at=1200`.

export function place() {
  const [path, query] = location.hash.replace(/^#\/?/, "").split(/\?(.*)/s);
  const [kind, ...rest] = path.split("/");
  return { kind, name: decoded(rest.join("/")), query: Object.fromEntries(new URLSearchParams(query)) };
}

function decoded(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** The revision that the page shows, if not the present. */
export const past = () => place().query.at;

export const isRevision = (text) => /^\d+$/.test(text);

/** The parameters that have a value; a list stands for several of one name. */
export function queryString(parameters) {
  const pairs = Object.entries(parameters).flatMap(([name, value]) => [value].flat().map((one) => [name, one]));
  const text = new URLSearchParams(pairs.filter(([, value]) => value != null && value !== "")).toString();
  return text && `?${text}`;
}

/** The link to a page, at the moment that is shown now. */
export function to(path, query = {}) {
  return `#/${path.split("/").map(encodeURIComponent).join("/")}${queryString({ at: past(), ...query })}`;
}

/** The link to this page with other parameters. */
export function here(changes) {
  const { kind, name, query } = place();
  return to(name ? `${kind}/${name}` : kind, { ...query, ...changes });
}

export function go(link) {
  location.hash = link;
}
