// The options of calls, and the parameters that they become.

/** @typedef {number | 'one' | 'local' | 'quorum' | 'each' | 'all'} Replicas */
/** @typedef {import('./call.js').CallOptions} CallOptions */
/** @typedef {import('./values.js').Key} Key */

/**
 * @typedef {object} Quorum What is left out is as the bucket says.
 * @property {Replicas} [r] replicas to hear from
 * @property {boolean} [sloppy] false: no other node may stand in for a primary; true: one may, even if the bucket has sloppy=false
 * @property {boolean} [strong] true: fail unless the bucket is strong
 */

/**
 * @typedef {object} Storing
 * @property {Replicas} [w] replicas that must have stored the write
 * @property {number} [ttlMs] the value expires after this; Infinity: never, even if the bucket has a ttl
 * @property {boolean} [keepTtl] a key that has an expiry keeps it; only in typed and strong buckets
 */

/**
 * @typedef {object} Repeating Only for a call that repeats one with an OutcomeUnknown: pass both from that error.
 * @property {string} [idempotencyKey]
 * @property {string} [since]
 */

/**
 * @typedef {object} Conditions They are atomic only in a strong bucket.
 * @property {string} [context] of an entry: replace exactly its siblings. Without it, a write replaces all that it finds
 * @property {string} [ifMatch] an etag that the key must have
 * @property {boolean} [ifAbsent] the key must have no value
 */

/**
 * @typedef {object} Range
 * @property {Key} [prefix] only keys that begin with this
 * @property {Key} [after] only keys that sort after this
 * @property {Key} [before] only keys that sort before this
 */

/** @typedef {{contentType?: string, contentEncoding?: string}} Content */
/** @typedef {CallOptions & Quorum} ReadOptions */
/** @typedef {ReadOptions & Storing & Repeating} WriteOptions */
/** @typedef {WriteOptions & Conditions & Content} PutOptions */
/** @typedef {ReadOptions & Range & {reverse?: boolean, pageSize?: number}} RangeOptions timeoutMs is for each page */

export const CALL = ['signal', 'timeoutMs'];
export const READ = [...CALL, 'r', 'sloppy', 'strong'];
export const STORE = [...READ, 'w', 'ttlMs', 'keepTtl'];
export const WRITE = [...STORE, 'idempotencyKey', 'since'];
export const CONTENT = ['contentType', 'contentEncoding'];
export const RANGE = [...READ, 'prefix', 'after', 'before'];

/**
 * Refuses options that would be ignored: a mistyped ttlMs or ifMatch must not become a plain write.
 * @param {object} options
 * @param {string[]} known
 */
export function check(options, known) {
  if (typeof options !== 'object' || options === null) throw new TypeError('the options must be an object');
  for (const [name, value] of Object.entries(options)) {
    if (value !== undefined && !known.includes(name)) throw new TypeError(`unknown option ${name}; there are ${known.join(', ')}`);
  }
}

/**
 * @param {Quorum & Storing & Range} options
 * @returns {Record<string, unknown>}
 */
export function queryOf({ r, w, sloppy, strong, ttlMs, keepTtl, prefix, after, before }) {
  if (ttlMs !== undefined && !(ttlMs > 0)) throw new RangeError(`ttlMs is ${ttlMs}; it must be a number above 0`);
  const ttl = ttlMs === Infinity ? 'none' : ttlMs && `${Math.ceil(ttlMs)}ms`;
  return { r, w, sloppy, consistency: strong ? 'strong' : undefined, ttl, keepttl: keepTtl || undefined, prefix, after, before };
}

/**
 * Leaves out the headers without a value.
 * @param {Record<string, string | false | undefined>} headers
 */
export const given = (headers) => /** @type {Record<string, string>} */ (Object.fromEntries(Object.entries(headers).filter(([, v]) => v)));

/** @param {string} name */
export function checkBucket(name) {
  if (typeof name !== 'string' || !/^[\w.-]{1,128}$/.test(name) || /^\.\.?$/.test(name)) {
    throw new TypeError(`${JSON.stringify(name)} is no name of a bucket; use 1 to 128 of A-Z a-z 0-9 . _ -, but not only one or two dots`);
  }
}
