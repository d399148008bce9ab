// The choice between node:http and fetch.

import { builtin } from './builtin.js';
import { fetchIsUntouched, sendByFetch } from './fetch.js';
import { Connections } from './http.js';

/**
 * @typedef {object} Transport
 * @property {(exchange: import('./exchange.js').Exchange) => Promise<import('./exchange.js').Reply>} send rejects with Broken
 * @property {() => void} close
 */

// Clients without the option tls share their connections. So a program may make a client for each request, and need not close it.
const shared = new Connections();

/**
 * Only the returned functions know the token and the key, so that printing a client does not show them.
 * @param {string[]} bases the URLs of the nodes
 * @param {import('./client.js').ClientOptions} options
 * @returns {Transport}
 */
export function transportOf(bases, { token, tls, fetch: custom }) {
  const trimmed = token?.trim();
  if (trimmed && /[^ -~]/.test(trimmed)) throw new TypeError('the token has a line end, or another character that is not printable ASCII');
  const inNode = Boolean(builtin('node:http'));
  if (tls && custom) throw new TypeError('the option tls does not apply to your own fetch; give only one of them');
  if (tls && !inNode) throw new TypeError('the option tls needs Node; in a bundle, Node 20.16 or later');
  const own = tls && new Connections(tls);
  return {
    send(bare) {
      const exchange = trimmed ? { ...bare, headers: { ...bare.headers, Authorization: `Bearer ${trimmed}` } } : bare;
      if (own) return own.send(exchange);
      return !custom && inNode && fetchIsUntouched() ? shared.send(exchange) : sendByFetch(custom ?? fetch, exchange);
    },
    close: () => (own || shared).release(bases),
  };
}
