// Requests to the node that served the page. Paths are relative to its root, so the console works behind a path prefix.

import { quote } from './format.js';

/** @typedef {{method?: string, headers?: Record<string, string>, body?: string | Uint8Array, signal?: AbortSignal, limit?: number}} Options */
/**
 * An answer with status 0 says that the node was not reached.
 * @typedef {{status: number, ok: boolean, headers: Headers, text: string, json: any}} Answer
 */

export const root = new URL('../', location.href);

// The token stays in this tab. There is no cookie, so no other site can use it.
export const token = () => sessionStorage.getItem('token') ?? '';

/** @param {string} text */
export const setToken = (text) => sessionStorage.setItem('token', text);

/**
 * Makes a path with a query. Empty parameters are left out.
 * @param {string} path
 * @param {Record<string, string | number | undefined>} parameters
 */
export function withQuery(path, parameters) {
  const given = Object.entries(parameters).filter(([, value]) => value !== undefined && value !== '');
  return given.length ? `${path}?${given.map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`).join('&')}` : path;
}

/**
 * Requests carry the browser's cookies, because a proxy may need them for its login. A session among the cookies would hide the
 * stale reads that a page wants to show. So a request for keys turns sessions off, unless it asks for one.
 * @param {string} path
 * @param {Options} options
 */
function withoutSession(path, { method, headers = {} }) {
  const [, keys, key] = /^(?:lab\/via\/[^/]+\/)?(kv\/[^/?]+)(\/[^?])?/.exec(path) ?? [];
  const hasSessions = keys && (key || method !== 'DELETE'); // the deletion of a range refuses the parameter
  if (!hasSessions || headers['Dunlin-Session'] || /[?&]session=/.test(path)) return path;
  return `${path}${path.includes('?') ? '&' : '?'}session=false`;
}

/**
 * Sends a request, and gives up after `limit` milliseconds. It throws only if the signal aborts it.
 * @param {string} path
 * @param {Options} options
 * @returns {Promise<Answer>}
 */
export async function request(path, options = {}) {
  const headers = { Accept: 'application/json', ...options.headers, ...(token() && { Authorization: `Bearer ${token()}` }) };
  options.signal?.throwIfAborted();
  const ending = new AbortController();
  options.signal?.addEventListener('abort', () => ending.abort(), { signal: ending.signal });
  const timer = setTimeout(() => ending.abort(), options.limit ?? 70 * 1000);
  try {
    const res = await fetch(new URL(withoutSession(path, options), root).href, { ...options, headers, signal: ending.signal, cache: 'no-store' });
    const text = await res.text();
    return { status: res.status, ok: res.ok, headers: res.headers, text, json: parse(text) };
  } catch {
    options.signal?.throwIfAborted();
    return { status: 0, ok: false, headers: new Headers(), text: '', json: null };
  } finally {
    clearTimeout(timer);
    ending.abort(); // removes the listener
  }
}

/** @param {string} text */
function parse(text) {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

/**
 * The server's own words for a refusal.
 * @param {Answer} answer
 */
export const reason = (answer) =>
  (answer.status ? `${answer.status}: ${answer.json?.detail ?? answer.text.slice(0, 200)}` : 'The node does not answer.');

/**
 * The command line that makes the same request. It names the token by its variable.
 * @param {string} path
 * @param {Options} options
 * @param {string | URL} base
 */
export function curl(path, { method, headers = {}, body } = {}, base = root) {
  return ['curl',
    method && `-X ${method}`,
    token() && '-H "Authorization: Bearer $DUNLIN_TOKEN"',
    ...Object.entries(headers).map(([name, value]) => `-H ${quote(`${name}: ${value}`)}`),
    typeof body === 'string' && body.length <= 200 ? `--data-raw ${quote(body)}` : body !== undefined && '--data-binary @value',
    quote(new URL(path, base).href),
  ].filter(Boolean).join(' ');
}

/**
 * Waits. It throws if the signal aborts.
 * @param {number} ms
 * @param {AbortSignal} [signal]
 */
export async function sleep(ms, signal) {
  await new Promise((resolve) => { setTimeout(resolve, ms); });
  signal?.throwIfAborted();
}

/**
 * Calls a function now, and again some time after each call has ended, but not while the page is hidden.
 * @param {number} ms
 * @param {() => Promise<void>} f
 * @param {AbortSignal} [signal]  ends the loop, which then throws
 */
export async function every(ms, f, signal) {
  for (;;) {
    await f();
    do await sleep(ms, signal); while (document.hidden);
  }
}

/**
 * Is every for the content of a page. It returns after the first call, and the loop goes on until the signal ends it.
 * @param {number} ms
 * @param {() => Promise<void>} f
 * @param {AbortSignal} signal
 * @returns {Promise<void>}
 */
export const live = (ms, f, signal) => new Promise((drawn) => { every(ms, () => f().then(drawn), signal); });
