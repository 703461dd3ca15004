// What pages need from `main.js`, which imports them.

/**
 * Infers the type of a page's data from its `load`.
 * @template Data
 * @param {Page<Data>} definition
 */
export const page = (definition) => definition;

/** Renders the page again, after a change of state that the address does not show. */
export const requestRedraw = () => dispatchEvent(new Event("redraw"));
