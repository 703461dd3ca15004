// @ts-nocheck
// Views are functions from data to trees of `h(...)`, and `render` makes the document match a tree. Nothing here parses
// markup: a string is always a text node.

const SVG = new Set(["svg", "path"]);

/**
 * An element: `h("a.quiet", { href }, "text")`; the attributes may be left out. Some are not attributes: `on...` are handlers,
 * `key` tells an element from its siblings, and `mount` gets the new element, fills it itself, and may return what ends that.
 * `value` is only set when it changes, so that what somebody is typing stays. An element is kept while its name and its `key`
 * stay the same, so a class that comes and goes belongs in the `class` attribute.
 */
export function h(name, ...children) {
  const [tag, ...classes] = name.split(".");
  const first = children[0];
  const { key, ...attributes } = first?.constructor === Object ? children.shift() : {};
  attributes.class = [...classes, attributes.class].filter(Boolean).join(" ") || null;
  return new Tree(tag, `${name} ${key ?? ""}`, attributes, flat(children));
}

class Tree {
  constructor(tag, identity, attributes, children) {
    this.tag = tag;
    this.identity = identity;
    this.attributes = attributes;
    this.children = children;
  }
}

/** `null`, `undefined`, `false` and "" are left out, so that `condition && h(...)` works. */
function flat(children) {
  return children
    .flat(Infinity)
    .filter((child) => child != null && child !== false && child !== "")
    .map((child) => (child instanceof Tree ? child : String(child)));
}

/** What each element was last made to match. */
const trees = new WeakMap();
const endings = new WeakMap();

/** Changes the children of `parent` to match, and keeps the elements that can be kept, with their focus and scroll position. */
export function render(parent, ...children) {
  const kindOf = (tree) => (tree instanceof Tree ? tree.identity : "");
  const spare = Map.groupBy(parent.childNodes, (node) => kindOf(trees.get(node)));
  const wanted = flat(children).map((tree) => [tree, spare.get(kindOf(tree))?.shift()]);
  [...spare.values()].flat().forEach(remove);
  let next = parent.firstChild;
  for (const [tree, kept] of wanted) {
    const node = kept ?? create(tree);
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
    if (tree instanceof Tree) update(node, tree);
    else if (node.data !== tree) node.data = tree;
  }
}

function create(tree) {
  if (!(tree instanceof Tree)) return document.createTextNode(tree);
  if (SVG.has(tree.tag)) return document.createElementNS("http://www.w3.org/2000/svg", tree.tag);
  return document.createElement(tree.tag);
}

function update(element, tree) {
  const before = trees.get(element)?.attributes;
  const { mount, ...attributes } = tree.attributes;
  trees.set(element, tree);
  if (!mount) render(element, tree.children);
  for (const name of Object.keys({ ...before, ...attributes })) {
    const value = attributes[name];
    if (name === "mount" || value === before?.[name]) continue;
    if (name.startsWith("on") || name === "checked") element[name] = value ?? null;
    else if (name === "value" && tree.tag !== "option") element.value = value ?? "";
    else if (value == null || value === false) element.removeAttribute(name);
    else element.setAttribute(name, value === true ? "" : value);
  }
  if (mount && !before) endings.set(element, mount(element));
}

function remove(node) {
  for (const element of [node, ...(node.querySelectorAll?.("*") ?? [])]) endings.get(element)?.();
  node.remove();
}
