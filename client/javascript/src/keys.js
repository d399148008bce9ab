// The requests about one key, on which buckets, watches and locks build.

import { runBatch } from './batch.js';
import { DunlinError } from './errors.js';
import { headersOf } from './exchange.js';
import { serializable } from './json.js';
import { queryOf } from './options.js';
import { Entry, encode, escape, etagOf, newIdempotencyKey, remember } from './values.js';

const OBJECT = 'application/vnd.dunlin.object+json'; // values come inside JSON, so fetch unpacks none
const MOST_VERSIONS = 4096;

/** @typedef {import('./values.js').Key} Key */
/** @typedef {import('./batch.js').Change} Change */
/** @typedef {Pick<import('./call.js').Request, 'patience' | 'urgent' | 'withdraw'>} Pace */
/** @typedef {import('./options.js').PutOptions & Pace & {returnBody?: boolean, expires?: Date}} Options */

/**
 * @typedef {object} Written
 * @property {string | undefined} etag of the key after the write; undefined after a delete, or if the key has other values, too
 * @property {string} context covers this write, and what it has replaced
 * @property {number} siblings how many values the key has, if that is more than one; else 0
 * @property {bigint | undefined} fence of a key in a strong bucket
 * @property {boolean} degraded too few replicas answered, so a value that only the others hold may outlast the write
 * @property {Entry} [entry] with returnBody: the key after the write
 */

/** One key of one bucket. */
export class Target {
  /**
   * @param {import('./caller.js').Caller} caller
   * @param {string} bucket
   * @param {Key} key
   */
  constructor(caller, bucket, key) {
    const escaped = escape(key);
    if (escaped === '') throw new TypeError('the key is empty');
    this.caller = caller;
    this.bucket = bucket;
    this.key = key;
    this.path = `/kv/${bucket}/${escaped}`;
    /** fetch resolves . and .. in a path, even if they are escaped. So these two keys travel in batches. */
    this.dots = escaped === '.' || escaped === '..';
  }

  /** @param {string} what needs a URL for the key */
  refuseDots(what) {
    if (this.dots) throw new TypeError(`${what} does not work with the keys . and .., which fetch cannot put into a URL`);
  }

  /**
   * The entry of an absent key has no siblings, but may have a context.
   * @param {Options & {wait?: number, unless?: string}} options unless: the ETag, or *, that makes the node wait
   * @returns {Promise<{entry: Entry, strong: boolean, tag?: string, unchanged: boolean, date: string | null}>} tag: the ETag as it came
   */
  async read(options) {
    const { wait, unless, patience, urgent, session } = options;
    const { status, headers, json, node } = await this.caller.send({
      method: 'GET', path: this.path, query: queryOf(options), headers: headersOf({ Accept: OBJECT, 'If-None-Match': unless }),
      wait, patience, urgent, session,
    }, options);
    if (status !== 304 && !Array.isArray(json?.values)) throw new DunlinError(`${node.url}: the answer is not that of a node of Dunlin`);
    const tag = headers.get('ETag') ?? undefined;
    return { entry: this.entryOf(json, headers), strong: this.note(headers), tag, unchanged: status === 304, date: headers.get('Date') };
  }

  /**
   * @param {any} json
   * @param {import('./exchange.js').HeaderMap} headers
   */
  entryOf(json, headers) {
    return new Entry(this.key, {
      values: json?.values, context: json?.context,
      etag: headers.get('ETag'), fence: headers.get('Dunlin-Fence'), degraded: headers.has('Dunlin-Degraded'),
    });
  }

  /**
   * @param {Options} options
   * @returns {Promise<Entry | null>}
   */
  async get(options) {
    const { entry } = this.dots ? await this.inBatch({ op: 'get' }, options) : await this.read(options);
    return entry?.siblings.length ? entry : null;
  }

  /**
   * @param {Change} change
   * @param {Options} options
   * @returns {Promise<{written: Written, count: number}>}
   */
  async write(change, options) {
    if (this.dots) {
      if (options.ifMatch !== undefined) this.refuseDots('ifMatch');
      if (options.returnBody) this.refuseDots('count or returnBody');
      const { written, count = 0 } = await this.inBatch(change, options);
      return { written: /** @type {Written} */ (written), count };
    }
    if (options.ifMatch !== undefined && !options.ifMatch) throw new TypeError('ifMatch is empty; use ifAbsent for a key without a value');
    const { method, query, body, type } = requestOf(change, options);
    const { patience, urgent, withdraw, session, returnBody } = options;
    const { headers, json } = await this.caller.send({
      method, body, path: this.path, query: { ...queryOf(options), returnbody: returnBody || undefined, ...query }, writes: true,
      patience, urgent, withdraw, session, unsure: options.since !== undefined, since: this.since(options),
      headers: headersOf({
        Accept: OBJECT, 'Content-Type': options.contentType ?? type, 'Content-Encoding': options.contentEncoding,
        'Idempotency-Key': options.idempotencyKey || newIdempotencyKey(), 'Dunlin-Context': options.context,
        'If-Match': options.ifMatch, 'If-None-Match': options.ifAbsent && '*',
      }),
    }, options);
    this.note(headers);
    const fence = headers.get('Dunlin-Fence');
    /** @type {Written} */
    const written = {
      etag: etagOf(headers.get('ETag')), context: headers.get('Dunlin-Context') ?? '', siblings: Number(headers.get('Dunlin-Siblings')),
      fence: fence ? BigInt(fence) : undefined, degraded: headers.has('Dunlin-Degraded'),
    };
    if (returnBody) written.entry = this.entryOf(json, headers);
    return { written: serializable(written), count: Number(json?.values?.[0]?.value ?? 0) };
  }

  /**
   * @param {Change | {op: 'get'}} change
   * @param {Options} options
   */
  async inBatch(change, options) {
    if (options.session) this.refuseDots('a session');
    const { context, ifAbsent, contentType, contentEncoding, idempotencyKey } = options;
    const operation = { ...change, bucket: this.bucket, key: this.key, context, ifAbsent, contentType, contentEncoding, idempotencyKey };
    const [result] = await runBatch(this.caller, [operation], options);
    if (result.error) throw result.error;
    return result;
  }

  /**
   * Remembers the version of a strong key, and reports whether the key is strong. The later the version that a retry names as
   * since, the less of the key's history a node needs to recognise the retry.
   * @param {import('./exchange.js').HeaderMap} headers
   */
  note(headers) {
    const strong = headers.get('Dunlin-Consistency') === 'strong';
    const version = versionOf(headers.get('ETag'));
    if (strong && version) remember(this.caller.versions, MOST_VERSIONS, this.path, version);
    return strong;
  }

  /**
   * A version that the key had before a write's first attempt.
   * @param {Options} options
   */
  since({ since, ifMatch, idempotencyKey }) {
    // An earlier call may have had the caller's idempotencyKey, before the remembered version.
    return since ?? versionOf(ifMatch) ?? (idempotencyKey ? undefined : this.caller.versions.get(this.path)) ?? '0';
  }
}

/** @param {string | null | undefined} etag */
const versionOf = (etag) => etagOf(etag)?.match(/^"(\d{1,16})"$/)?.[1];

/**
 * @param {Change} change
 * @param {Options} options
 * @returns {{method: string, query?: Record<string, unknown>, body?: Uint8Array, type?: string}}
 */
function requestOf(change, { context, ifMatch, ifAbsent, expires }) {
  switch (change.op) {
    case 'put': {
      const blind = context === undefined && !ifMatch && !ifAbsent;
      return { method: 'PUT', query: { replace: blind || undefined, expires: expires?.toISOString() }, ...encode(change.value) };
    }
    case 'delete':
      return { method: 'DELETE' };
    case 'add':
      return { method: 'POST', query: { add: change.n, min: change.min, max: change.max, returnbody: true } };
    case 'changeSet':
      return { method: 'POST', ...encode({ json: { add: change.add ?? [], remove: change.remove } }) };
    case 'patch':
      return { method: 'PATCH', ...encode({ json: change.patch }) };
  }
}
