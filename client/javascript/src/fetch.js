// Exchanges over fetch.
/* global globalThis */

import { Broken, neverConnected } from './exchange.js';

/** @typedef {(url: string, init: RequestInit) => Promise<Response>} Fetch */

/**
 * @param {Fetch} fetch
 * @param {import('./exchange.js').Exchange} exchange
 * @returns {Promise<import('./exchange.js').Reply>}
 */
export async function sendByFetch(fetch, { base, target, method, headers, body, scope, onBytes }) {
  if (scope.aborted) throw new Broken(scope.reason, { unsent: true });
  // A browser's cache would make reads of one URL wait for each other. But no-store bypasses the cache of preflights, too.
  const cache = method === 'GET' ? 'no-store' : 'default';
  let response;
  try {
    // A redirect would turn a write into a GET.
    response = await fetch(base + target, { method, headers: { ...headers }, body, signal: scope.signal, redirect: 'manual', cache });
    const status = response.type === 'opaqueredirect' ? 302 : response.status;
    return { status, headers: response.headers, text: await readText(response, onBytes) };
  } catch (error) {
    const cause = /** @type {any} */ (error)?.cause ?? error;
    if (response || scope.aborted) throw new Broken(cause);
    throw new Broken(cause, { unsent: neverConnected(cause), stale: cause?.code === 'UND_ERR_SOCKET' && cause.socket?.bytesRead > 0 });
  }
}

/**
 * @param {Response} response
 * @param {() => void} [onBytes]
 */
async function readText(response, onBytes) {
  const reader = response.body?.getReader();
  const decoder = new TextDecoder();
  let text = '';
  while (reader) {
    onBytes?.();
    const { done, value } = await reader.read();
    text += decoder.decode(value, { stream: !done });
    if (done) break;
  }
  return text;
}

const DISPATCHERS = [1, 2].map((version) => Symbol.for(`undici.globalDispatcher.${version}`));

/**
 * Whether the global fetch is Node's own, with its default settings. A program that has replaced fetch or its dispatcher, as for a
 * mock, a proxy or certificates, expects requests to go there. Node has no interface for this question, so any doubt means no.
 */
export function fetchIsUntouched() {
  const global = /** @type {any} */ (globalThis);
  return (!global.fetch || isNodesFetch(global.fetch)) && DISPATCHERS.every((key) => !global[key] || isDefaultAgent(global[key]));
}

const isNodesFetch = memoize((fetch) => /internal\/deps\/undici|lazyUndici/.test(String(fetch)));

const isDefaultAgent = memoize((agent) => {
  const { options, factory } = Object.fromEntries(Object.getOwnPropertySymbols(agent).map((key) => [key.description, agent[key]]));
  const plain = agent.constructor?.name === 'Agent' && agent.dispatch === agent.constructor.prototype.dispatch;
  const unset = (/** @type {unknown} */ value) => value === undefined || value === Infinity;
  return plain && factory?.name === 'defaultFactory' && Boolean(options) && Object.values(options).every(unset);
});

/**
 * @param {(thing: any) => boolean} test
 * @returns {(thing: object) => boolean}
 */
function memoize(test) {
  const results = new WeakMap();
  return (thing) => results.get(thing) ?? results.set(thing, test(thing)).get(thing);
}
