// Listing and deleting ranges of keys.

import { DunlinError, errorOf } from './errors.js';
import { checkCount, queryOf } from './options.js';
import { countdown } from './time.js';
import { Entry, fromJSON } from './values.js';

const KEYS_PAGE = 4000; // each page asks every node, and long pages keep other requests waiting
const ENTRIES_PAGE = 1000;
const DELETE_WORK = 21000; // for one request of deleteRange

/**
 * @param {import('./caller.js').Caller} caller
 * @param {string} bucket
 * @param {import('./options.js').RangeOptions} options
 * @param {boolean} values
 * @returns {AsyncGenerator<any, void>} entries with values, else keys
 */
export async function* listRange(caller, bucket, options, values) {
  const { reverse, session, pageSize = values ? ENTRIES_PAGE : KEYS_PAGE, limit = Infinity } = options;
  checkCount('limit', limit, 0);
  /** @type {Record<string, unknown>} */
  const query = { ...queryOf(options), reverse, values };
  for (let last, left = limit; left > 0;) {
    query.limit = Math.min(pageSize, left);
    const request = { method: 'GET', path: `/kv/${bucket}`, query, headers: { Accept: 'application/json' }, session };
    const { json, node } = await caller.send(request, options);
    if (!Array.isArray(json?.keys) || (last && json.next === last)) {
      throw new DunlinError(`${node.url}: the answer is not the next page of keys`);
    }
    for (const doc of json.keys) yield values ? entryOf(doc) : keyOf(doc);
    if (!json.next) return;
    left -= json.keys.length;
    last = json.next;
    query[reverse ? 'before' : 'after'] = fromJSON(json.next, json.next_encoding);
  }
}

/** @param {any} doc */
const keyOf = (doc) => (typeof doc === 'string' ? doc : fromJSON(doc.key, doc.key_encoding));

/** @param {any} doc */
function entryOf(doc) {
  if (doc.problem) throw errorOf(doc.problem, `the key ${JSON.stringify(doc.key)}`);
  return new Entry(keyOf(doc), doc);
}

/**
 * @param {import('./caller.js').Caller} caller
 * @param {string} bucket
 * @param {import('./options.js').RangeOptions & import('./options.js').Incomplete} options
 * @returns {Promise<number>}
 */
export async function deleteRange(caller, bucket, options) {
  const onIncomplete = options.onIncomplete ?? ((missing) => warnIncomplete(bucket, missing));
  if (typeof onIncomplete !== 'function') throw new TypeError('onIncomplete is no function');
  const rest = countdown(options);
  const query = queryOf(options);
  options.session?.hearAll(); // the answer does not name the deletes
  /** @type {Set<string>} */
  const missing = new Set();
  for (let deleted = 0, incomplete = false; ;) {
    const request = { method: 'DELETE', path: `/kv/${bucket}`, query, writes: true, unsure: deleted > 0, work: DELETE_WORK };
    const { json } = await caller.send(request, rest());
    deleted += json.deleted;
    if (json.incomplete) incomplete = true;
    for (const name of json.missing ?? []) missing.add(name);
    if (!json.next) {
      if (incomplete) await onIncomplete([...missing].sort());
      return deleted;
    }
    query.after = fromJSON(json.next, json.next_encoding);
  }
}

/**
 * @param {string} bucket
 * @param {string[]} missing
 */
function warnIncomplete(bucket, missing) {
  const names = missing.join(', ') || 'some members';
  console.warn(`dunlindb: keys may stay in a range of ${bucket}, because ${names} did not answer or still held hints; repeat the call`);
}
