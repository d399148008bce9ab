// One request and its answer, in the form that both transports share.

import { messageOf } from './errors.js';

/** @typedef {{get(name: string): string | null, has(name: string): boolean}} HeaderMap */
/** @typedef {{status: number, headers: HeaderMap, text: string}} Reply */

/**
 * @typedef {object} Exchange
 * @property {string} base the URL of the node
 * @property {string} target the path and the query
 * @property {string} method
 * @property {Record<string, string>} [headers]
 * @property {Uint8Array} [body]
 * @property {import('./time.js').Scope} scope ends the exchange, and closes its connection
 * @property {() => void} [onBytes] runs when a part of the answer has arrived, and more may follow
 */

/** An exchange has ended without a whole answer. */
export class Broken extends Error {
  /**
   * @param {any} cause
   * @param {{unsent?: boolean, stale?: boolean}} [known]
   */
  constructor(cause, known = {}) {
    super(messageOf(cause).trim() || cause.code);
    /** No node has got the request. */
    this.unsent = Boolean(known.unsent);
    /** A kept connection was closed before any answer, which a sound node does with idle ones. */
    this.stale = Boolean(known.stale);
  }
}

const FAILED_HANDSHAKE = /CONNECT_TIMEOUT|CERT|UNABLE_TO_VERIFY|UNKNOWN_CA|HANDSHAKE_FAILURE|WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG/;

/**
 * Whether an error shows that no connection has carried the request. Node says so; browsers do not.
 * @param {any} error
 * @returns {boolean}
 */
export function neverConnected(error) {
  if (Array.isArray(error?.errors)) return error.errors.every(neverConnected); // one for each address of the host
  return ['connect', 'getaddrinfo'].includes(error?.syscall) || FAILED_HANDSHAKE.test(error?.code) || error?.message === 'bad port';
}

/**
 * Leaves out the headers without a value, and trims the others as fetch does. Throws for a value that HTTP cannot carry, since a
 * failure of the transport would look like one of the node.
 * @param {Record<string, string | false | undefined>} all
 */
export function headersOf(all) {
  /** @type {Record<string, string>} */
  const headers = {};
  for (const [name, value] of Object.entries(all)) {
    if (!value) continue;
    headers[name] = String(value).trim();
    if (/[^\t -~\x80-\xff]/.test(headers[name])) throw new TypeError(`${name} has a character that a header cannot hold`);
  }
  return headers;
}
