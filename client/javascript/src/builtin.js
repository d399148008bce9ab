/* global globalThis */

/**
 * Loads a module of Node. An import would break browsers, and bundles for them.
 * @param {string} name
 * @returns {any} undefined outside Node. Before Node 20.16, only the CommonJS build finds the module: see ../build.js
 */
export const builtin = (name) => /** @type {any} */ (globalThis).process?.getBuiltinModule?.(name);
