// A browser opens six connections of HTTP/1.1 to a node, for all tabs together. Further requests wait inside the browser.
/* global globalThis */

export const CONNECTIONS = 6;
const MOST_POLLS = 4; // leaves two connections to probes and other calls

/**
 * Whether requests to a node share these connections. Over https, a browser uses HTTP/2.
 * @param {string} url
 */
export const hasFewConnections = (url) => (
  'isSecureContext' in globalThis && ('document' in globalThis || 'WorkerGlobalScope' in globalThis) && url.startsWith('http:'));

/**
 * Reserves a connection for a long poll. The tabs of an origin count their long polls with Web Locks. A page without Web Locks cannot
 * know of other tabs, so it gets no connection.
 * @param {string} url of the node
 * @returns {Promise<(() => void) | undefined>} ends the reservation; undefined if no connection is free
 */
export async function reservePoll(url) {
  for (let i = 0; navigator.locks && i < MOST_POLLS; i++) {
    const release = await tryLock(`dunlindb poll ${i} ${new URL(url).origin}`);
    if (release) return release;
  }
  return undefined;
}

/**
 * @param {string} name
 * @returns {Promise<(() => void) | undefined>} releases the lock
 */
function tryLock(name) {
  return new Promise((resolve) => {
    const hold = () => new Promise((release) => resolve(() => release(undefined)));
    const refuse = () => resolve(undefined); // a sandboxed frame gets no locks at all
    navigator.locks.request(name, { ifAvailable: true }, (lock) => (lock ? hold() : refuse())).catch(refuse);
  });
}
