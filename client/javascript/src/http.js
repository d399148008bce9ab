// Exchanges over node:http and node:https, which need much less CPU than Node's fetch.

import { builtin } from './builtin.js';
import { Broken, neverConnected } from './exchange.js';
import { onAbort } from './time.js';

const IDLE_FOR = 50000; // nodes close an idle connection after two minutes, and many proxies after one
const IDLE_AFTER_CLOSE = 1000;
const MOST_IDLE = 256; // connections to one node
const MOST_HEADER_BYTES = 256 * 1024; // the context of a busy key is long

const decoder = new TextDecoder();

/**
 * @typedef {object} TLSOptions Node's tls.connect gets these, and any other of its options.
 * @property {string | Uint8Array | (string | Uint8Array)[]} [ca] the authorities to trust, as PEM, in place of Node's
 * @property {string | Uint8Array} [cert] the client's certificate, as PEM
 * @property {string | Uint8Array} [key] the key of that certificate, as PEM
 */

/** Kept connections. The queue of calls bounds those in use. An idle connection does not keep the process alive. */
export class Connections {
  /** @param {TLSOptions} [tls] */
  constructor(tls) {
    /** @private A bad certificate throws here, and not in each attempt. */
    this.tls = tls && { secureContext: builtin('node:tls').createSecureContext(tls), ...tls };
    /** @private @type {Map<string, {module: any, agent: any, host: string, port: string, prefix: string}>} by the node's URL */
    this.routes = new Map();
  }

  /**
   * @param {import('./exchange.js').Exchange} exchange
   * @returns {Promise<import('./exchange.js').Reply>}
   */
  async send(exchange) {
    const { base, target, method, headers, scope } = exchange;
    if (scope.aborted) throw new Broken(scope.reason, { unsent: true });
    const { module, agent, host, port, prefix } = this.route(base);
    try {
      const request = module.request({ agent, host, port, method, path: prefix + target, headers, maxHeaderSize: MOST_HEADER_BYTES });
      request.setHeader('User-Agent', 'node'); // as fetch does; some proxies refuse a request without one
      // A proxy that compresses holds back the lines of a long batch, so a node at work would seem silent.
      if (!target.startsWith('/batch')) request.setHeader('Accept-Encoding', 'gzip');
      return await complete(request, exchange);
    } catch (error) {
      if (!(error instanceof Broken)) throw new Broken(error, { unsent: true });
      // The agent uses its newest idle connection first, so the others are stale, too.
      if (error.stale) idleSockets(agent).forEach((socket) => socket.destroy());
      throw error;
    }
  }

  /**
   * Closes the idle connections to some nodes, unless another client uses them soon.
   * @param {string[]} bases
   */
  release(bases) {
    for (const base of bases) idleSockets(this.routes.get(base)?.agent).forEach((socket) => socket.setTimeout(IDLE_AFTER_CLOSE));
  }

  /**
   * @private
   * @param {string} base
   */
  route(base) {
    const known = this.routes.get(base);
    if (known) return known;
    const { protocol, hostname, port, origin } = new URL(base);
    const module = builtin(protocol === 'https:' ? 'node:https' : 'node:http');
    const agent = new module.Agent({ ...this.tls, keepAlive: true, timeout: IDLE_FOR, maxFreeSockets: MOST_IDLE });
    const route = { module, agent, host: hostname.replace(/^\[|\]$/g, ''), port, prefix: base.slice(origin.length) };
    this.routes.set(base, route);
    return route;
  }
}

/**
 * @param {any} [agent]
 * @returns {any[]}
 */
const idleSockets = (agent) => Object.values(agent?.freeSockets ?? {}).flat();

/**
 * Sends the body, and collects the answer.
 * @param {any} request a ClientRequest
 * @param {import('./exchange.js').Exchange} exchange
 * @returns {Promise<import('./exchange.js').Reply>} rejects with Broken
 */
function complete(request, { body, scope, onBytes }) {
  return new Promise((resolve, reject) => {
    let connected = false;
    let answered = false;
    const unlink = onAbort(scope, () => {
      reject(new Broken(scope.reason, { unsent: !connected }));
      reset(request);
    });
    const fail = (/** @type {any} */ error) => {
      unlink();
      const stale = request.reusedSocket && ['ECONNRESET', 'EPIPE'].includes(error.code);
      reject(new Broken(error, answered ? {} : { unsent: !connected || neverConnected(error), stale }));
    };
    request.on('error', fail).on('socket', (/** @type {any} */ socket) => {
      if (socket.connecting) socket.once(socket.encrypted ? 'secureConnect' : 'connect', () => (connected = true));
      else connected = true;
    });
    request.on('response', (/** @type {any} */ response) => {
      answered = true;
      onBytes?.();
      /** @type {Uint8Array[]} */
      const chunks = [];
      response.on('error', fail).on('data', (/** @type {Uint8Array} */ chunk) => {
        chunks.push(chunk);
        if (!response.complete) onBytes?.();
      });
      response.on('end', () => {
        unlink();
        if (!request.writableFinished) request.destroy(); // the node has refused the rest of the body
        replyOf(response, chunks).then(resolve, fail);
      });
    });
    request.end(body);
  });
}

/**
 * Resets the connection of an abandoned request, so that a node which wakes drops the write (rule 6). Node cannot reset a TLS connection.
 * @param {any} request
 */
function reset(request) {
  const { socket } = request;
  if (socket?.readyState === 'open' && !socket.encrypted && socket.remotePort) socket.resetAndDestroy?.();
  request.destroy();
}

/**
 * @param {{statusCode: number, headers: Record<string, string>}} response
 * @param {Uint8Array[]} chunks
 * @returns {Promise<import('./exchange.js').Reply>} rejects if the answer is broken gzip, or too long for a string
 */
async function replyOf({ statusCode, headers }, chunks) {
  let body = chunks.length > 1 ? builtin('node:buffer').Buffer.concat(chunks) : chunks[0];
  // Values come inside JSON, so this header is a proxy's, and never that of a stored value.
  if (/^(x-)?gzip$/i.test(headers['content-encoding'] ?? '')) {
    body = body && (await gunzip(body));
    if (headers.etag) headers.etag = headers.etag.replace(/-gzip"$/, '"'); // Apache adds this, and no node would match it
  }
  return {
    status: statusCode,
    headers: { get: (name) => headers[name.toLowerCase()] ?? null, has: (name) => name.toLowerCase() in headers },
    text: decoder.decode(body),
  };
}

/**
 * @param {Uint8Array} packed
 * @returns {Promise<Uint8Array>}
 */
function gunzip(packed) {
  const maxOutputLength = builtin('node:buffer').constants.MAX_STRING_LENGTH;
  return builtin('node:util').promisify(builtin('node:zlib').gunzip)(packed, { maxOutputLength });
}
