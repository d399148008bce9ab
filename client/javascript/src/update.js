// Writes that depend on a read of their key.

import { DunlinError, OutcomeUnknown, PreconditionFailed, hasType, problemOf } from './errors.js';
import { countdown, sleep } from './time.js';
import { base64, encode, isJSON } from './values.js';

const ROUNDS = 10; // after which siblings are left to the next update
const PAUSE = 5;
const LONGEST_PAUSE = 250;
const COMPRESSION = /\b(gzip|deflate|compress|br|zstd)\s*$/i; // yields bytes. A string may have another encoding, such as base64

/** @typedef {import('./keys.js').Target} Target */
/** @typedef {import('./keys.js').Written} Written */
/** @typedef {import('./values.js').Value} Value */
/** @typedef {import('./values.js').Input} Input */
/** @typedef {import('./options.js').UpdateOptions} UpdateOptions */
/** @typedef {{entry: import('./values.js').Entry, strong: boolean, nodeTime: () => number}} Read */

/**
 * @param {Target} target
 * @param {(siblings: Value[]) => Input | Promise<Input>} merge
 * @param {UpdateOptions} options
 */
export async function update(target, merge, options) {
  target.refuseDots('update');
  const written = await rewrite(target, options, async (read, rest) => {
    const siblings = [...read.entry.siblings]; // merge may change the array
    const value = await merge(siblings);
    return replace(target, read, value, { ...rest(), ...contentOf(value, siblings[0], options) }).catch(markOutdated);
  });
  return /** @type {Written} */ (written);
}

/**
 * Sets the expiry of a key, and reports whether the key has a value.
 * @param {Target} target
 * @param {UpdateOptions} options
 */
export async function touch(target, options) {
  target.refuseDots('touch');
  return Boolean(await rewrite(target, options, async (read, rest) => {
    const { entry, strong } = read;
    const { siblings, context, etag } = entry;
    if (siblings.length === 0) return undefined;
    const typed = !strong && !context;
    if (typed) return (await target.write(emptyChange(entry.json()), { ...rest(), ifMatch: '*' }).catch(markOutdated)).written;
    const equal = new Set(siblings.map((s) => base64(s.bytes()))).size === 1; // as after concurrent touches
    const value = equal ? siblings[0] : entry.value;
    const { contentType, contentEncoding } = value;
    return replace(target, read, value.bytes(), { ...rest(), contentType, contentEncoding, ifMatch: etag }).catch(markOutdated);
  }));
}

/**
 * @param {unknown} json the value of a counter, a set or a document
 * @returns {import('./batch.js').Change} leaves that value, and concurrent changes of it, as they are
 */
function emptyChange(json) {
  if (Array.isArray(json)) return { op: 'changeSet' };
  return typeof json === 'object' ? { op: 'patch', patch: {} } : { op: 'add', n: 0 };
}

/** Wraps the refusal of a write whose read is out of date. An error of merge must not look like one. */
class Outdated extends Error {}

/**
 * Reads and writes until a write stands alone.
 * @param {Target} target
 * @param {UpdateOptions} options
 * @param {(read: Read, rest: () => UpdateOptions) => Promise<Written | undefined>} write undefined: there is nothing to write
 */
async function rewrite(target, options, write) {
  const rest = countdown(options);
  /** @type {Written | undefined} a write that is stored, but not alone */
  let stored;
  let full = false;
  for (let round = 0; ; round++) {
    try {
      const { entry, strong, date } = await target.read(forReading(rest()));
      const written = await write({ entry, strong, nodeTime: clockOf(date) }, rest);
      if (!written || written.siblings < 2 || round >= ROUNDS) return written ?? stored;
      stored = written;
    } catch (error) {
      // The write has taken effect, and only the merging of others' values has failed. The next update does that.
      if (stored && (error instanceof DunlinError || options.signal?.aborted)) return stored;
      if (!(error instanceof Outdated)) throw error;
      if (stored && round >= ROUNDS) return stored;
      full = crowded(error.cause);
      if (full && round >= ROUNDS) throw error.cause;
    }
    const longest = Math.min(PAUSE * 2 ** round, stored || full ? Infinity : LONGEST_PAUSE);
    await sleep(Math.min(Math.random() * longest, rest().timeoutMs ?? Infinity), options.signal); // writers that met do not meet again
  }
}

/** @param {UpdateOptions} options */
const forReading = ({ r, sloppy, strong, session, signal, timeoutMs }) => ({ r, sloppy, strong, session, signal, timeoutMs });

/**
 * Whether a node has refused a write because of this parameter, and no attempt has stored anything.
 * @param {unknown} error
 * @param {string} parameter
 */
const refuses = (error, parameter) => !(error instanceof OutcomeUnknown) && problemOf(error)?.parameter === parameter;

/**
 * Whether other writers have filled the key with siblings since the read, so that the write has stored nothing.
 * @param {unknown} error
 */
const crowded = (error) =>
  !(error instanceof OutcomeUnknown) && ['too-many-siblings', 'siblings-too-large'].some((type) => hasType(problemOf(error), type));

/**
 * @param {unknown} error of a write
 * @returns {never}
 */
function markOutdated(error) {
  const outdated = error instanceof PreconditionFailed || crowded(error);
  throw outdated ? new Outdated('the key has changed', { cause: /** @type {Error} */ (error) }) : error;
}

/**
 * Stores a value in place of what a read has found.
 * @param {Target} target
 * @param {Read} read
 * @param {Input} value
 * @param {import('./keys.js').Options} options
 */
async function replace(target, { entry: { siblings, context, etag }, strong, nodeTime }, value, options) {
  const rest = countdown(options);
  const put = async (/** @type {typeof options} */ more) => (await target.write({ op: 'put', value }, { ...rest(), ...more })).written;
  if (strong) return put({ strong, ifMatch: etag, ifAbsent: !etag });
  if (!options.keepTtl) return put({ context });
  if (!context) { // the key is typed, or absent from a bucket of an unknown kind
    try {
      return await put({ context });
    } catch (error) {
      if (siblings.length > 0 || !refuses(error, 'keepttl')) throw error;
    }
  }
  const latest = Math.max(...siblings.map((sibling) => sibling.expires?.getTime() ?? Infinity));
  if (!Number.isFinite(latest)) return put({ context, keepTtl: false });
  try {
    return await put({ context, keepTtl: false, ttlMs: undefined, expires: new Date(latest) });
  } catch (error) {
    if (!refuses(error, 'expires') || Number.isNaN(nodeTime())) throw error;
  }
  // The expiry has just passed, or the node runs release 0.4.
  return put({ context, keepTtl: false, ttlMs: Math.max(latest - nodeTime(), 1) });
}

/**
 * Estimates the clock of a node that has just answered. This machine's clock gives only the fraction of the second.
 * @param {string | null} date the header of the answer; without one, the clock shows NaN
 */
function clockOf(date) {
  const second = Date.parse(date ?? '');
  const offset = Math.min(Math.max(Date.now(), second), second + 1000) - Date.now();
  return () => Date.now() + offset;
}

/**
 * The type and the encoding for a result of merge.
 * @param {Input} value
 * @param {Value | undefined} old
 * @param {UpdateOptions} options
 * @returns {import('./options.js').Content}
 */
function contentOf(value, old, options) {
  const json = Object.hasOwn(Object(value), 'json');
  const bytes = !json && typeof value !== 'string';
  const named = options.contentEncoding ?? (options.keepEncoding && bytes ? old?.contentEncoding : undefined);
  const contentEncoding = /^\s*identity\s*$/i.test(named ?? '') ? undefined : named;
  if (contentEncoding && !bytes && (json || COMPRESSION.test(contentEncoding))) {
    throw new TypeError(`contentEncoding is ${contentEncoding}, so merge must return bytes in that encoding`);
  }
  if (json) return { contentEncoding };
  const contentType = options.contentType ?? old?.contentType;
  const claimsJSON = !contentEncoding && /^\s*(application\/|[^;]*\+)json\s*(;|$)/i.test(contentType ?? '');
  if (!claimsJSON) return { contentType, contentEncoding };
  const { body } = encode(value);
  const noLines = options.contentType && body.length === 0; // the caller has removed the last of its JSON lines
  if (noLines || isJSON(body)) return { contentType, contentEncoding };
  if (options.contentType) throw new TypeError(`the result of merge is not JSON, but its type is ${contentType}; return { json: value }`);
  return { contentEncoding };
}
