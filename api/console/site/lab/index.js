// A node has no laboratory. The server of `dunlin dev --lab` answers this path with its own module.

/** @type {import('../app.js').Page | null} */
export const labPage = null;
