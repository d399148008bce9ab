// The options of calls, and the parameters that they become.

/** @typedef {number | 'one' | 'local' | 'quorum' | 'each' | 'all'} Replicas */
/** @typedef {import('./call.js').CallOptions} CallOptions */
/** @typedef {import('./values.js').Key} Key */

/**
 * @typedef {object} Quorum What is left out is as the bucket says.
 * @property {Replicas} [r] replicas to hear from
 * @property {boolean} [sloppy] false: no other node may stand in for a primary; true: one may, even if the bucket has sloppy=false
 * @property {boolean} [strong] true: fail unless the bucket is strong
 * @property {import('./session.js').Session} [session] in place of the client's
 */

/**
 * @typedef {object} Storing
 * @property {Replicas} [w] replicas that must have stored the write
 * @property {number} [ttlMs] the value expires after this; Infinity: never, even if the bucket has a ttl
 * @property {boolean} [keepTtl] a key that has an expiry keeps it. Except in update, the bucket must be typed or strong
 */

/**
 * @typedef {object} Repeating Only for a call that repeats one with an OutcomeUnknown: pass both from that error.
 * @property {string} [idempotencyKey]
 * @property {string} [since]
 */

/**
 * @typedef {object} Conditions They are atomic only in a strong bucket.
 * @property {string} [context] of an entry: replace exactly its siblings. Without it, a write replaces all that it finds
 * @property {string} [ifMatch] an etag that the key must have, or * for any value
 * @property {boolean} [ifAbsent] the key must have no value
 */

/**
 * @typedef {object} Range
 * @property {Key} [prefix] only keys that begin with this
 * @property {Key} [after] only keys that sort after this
 * @property {Key} [before] only keys that sort before this
 */

/**
 * @typedef {object} Incomplete Keys may outlast a range delete if members did not answer or still held hints.
 * @property {(missing: string[]) => unknown} [onIncomplete] is then called once with their sorted names, in place of console.warn
 */

/** @typedef {{contentType?: string, contentEncoding?: string}} Content */
/** @typedef {CallOptions & Quorum} ReadOptions */
/** @typedef {ReadOptions & Storing & Repeating} WriteOptions */
/** @typedef {WriteOptions & Conditions & Content} PutOptions */
/** @typedef {ReadOptions & {maxStalenessMs?: number}} GetOptions maxStalenessMs: the node chooses r, so that reads are this fresh */
/** @typedef {WriteOptions & {ifMatch?: string}} ChangeOptions */
/** @typedef {ChangeOptions & {min?: number, max?: number}} AddOptions */
/** @typedef {ReadOptions & Storing & Content & {keepEncoding?: boolean}} UpdateOptions keepEncoding: merge returns packed bytes */
/** @typedef {ReadOptions & Range & {reverse?: boolean, pageSize?: number, limit?: number}} RangeOptions timeoutMs is for each page */
/** @typedef {GetOptions & Storing} BucketOptions defaults for each call that takes them */

export const CALL = ['signal', 'timeoutMs'];
export const READ = [...CALL, 'r', 'sloppy', 'strong', 'session'];
export const STORE = [...READ, 'w', 'ttlMs', 'keepTtl'];
export const WRITE = [...STORE, 'idempotencyKey', 'since'];
export const CHANGE = [...WRITE, 'ifMatch'];
export const CONTENT = ['contentType', 'contentEncoding'];
export const RANGE = [...READ, 'prefix', 'after', 'before'];
const BUCKET = [...STORE, 'maxStalenessMs'];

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
 * @param {GetOptions & Storing & Range} options
 * @returns {Record<string, unknown>}
 */
export function queryOf({ r, w, sloppy, strong, ttlMs, keepTtl, maxStalenessMs, prefix, after, before }) {
  if (ttlMs !== undefined && !(ttlMs > 0)) throw new RangeError(`ttlMs is ${ttlMs}; it must be a number above 0`);
  const ttl = ttlMs === Infinity ? 'none' : ttlMs && `${Math.ceil(ttlMs)}ms`;
  return {
    r, w, sloppy, consistency: strong ? 'strong' : undefined, ttl, keepttl: keepTtl || undefined, prefix, after, before,
    max_staleness: maxStalenessMs === undefined ? undefined : `${Math.ceil(maxStalenessMs)}ms`,
  };
}

/** @param {unknown} ms */
export function checkTimeout(ms) {
  if (ms !== undefined && (typeof ms !== 'number' || Number.isNaN(ms))) throw new TypeError('timeoutMs is no number');
}

/**
 * @param {string} name
 * @param {number} n
 * @param {number} least
 */
export function checkCount(name, n, least) {
  if (n === Infinity || (Number.isInteger(n) && n >= least)) return;
  throw new RangeError(`${name} is ${n}; it must be an integer of at least ${least}`);
}

/** @type {Set<string>} */
const warned = new Set();

/**
 * The defaults of a bucket. An unknown one gets only a warning, because release 0.4 has accepted any second argument.
 * @param {BucketOptions} [options]
 * @returns {[string, unknown][]}
 */
export function defaultsOf(options) {
  const given = Object.entries(typeof options === 'object' ? options ?? {} : {}).filter(([, value]) => value !== undefined);
  for (const [name] of given.filter(([name]) => !BUCKET.includes(name) && !warned.has(name))) {
    warned.add(name);
    console.warn(`dunlindb: bucket ignores the unknown option ${name}; there are ${BUCKET.join(', ')}`);
  }
  return given.filter(([name]) => BUCKET.includes(name));
}

/**
 * Checks the options of a call, and adds the defaults that the call takes.
 * @template {object} T
 * @param {T} options
 * @param {string[]} known
 * @param {[string, unknown][]} defaults
 * @returns {T}
 */
export function withDefaults(options, known, defaults) {
  check(options, known);
  if (defaults.length === 0) return options;
  const all = /** @type {any} */ ({ ...options });
  const choosesR = all.r !== undefined || all.maxStalenessMs !== undefined; // these two exclude each other
  for (const [name, value] of defaults) {
    const overridden = all[name] !== undefined || (choosesR && ['r', 'maxStalenessMs'].includes(name));
    if (known.includes(name) && !overridden) all[name] = value;
  }
  return all;
}

/** @param {string} name */
export function checkBucket(name) {
  if (typeof name !== 'string' || !/^[\w.-]{1,128}$/.test(name) || /^\.\.?$/.test(name)) {
    throw new TypeError(`${JSON.stringify(name)} is no name of a bucket; use 1 to 128 of A-Z a-z 0-9 . _ -, but not only one or two dots`);
  }
}
