// Following a key or a bucket with long polls.

import { DunlinError, Unavailable, errorOf, hasType, problemOf } from './errors.js';
import { now, sleep } from './time.js';
import { Entry, base64, fromJSON, remember } from './values.js';

const WAIT = 30000; // below the read timeout of common proxies
const PACE = 1000; // between the starts of requests that bring no news
const PAGE = 1000; // changes
const MOST_ETAGS = 10000;

/**
 * @typedef {object} FollowOptions
 * @property {AbortSignal} [signal] makes the loop throw the signal's reason
 * @property {(error: Unavailable) => void} [onError] hears of the failures that the loop outlasts
 */

/**
 * @typedef {object} Event The state of a key that may have changed.
 * @property {import('./values.js').Key} key
 * @property {Entry | null} [entry] null if the key has no value
 * @property {DunlinError} [error] in place of entry, if the key's only copy is damaged
 */

/**
 * @typedef {object} Page The client always sets caughtUp, moving and dropped. A program that builds a page may leave them out.
 * @property {Event[]} changes
 * @property {string} cursor keep it after you have applied the changes, even if there are none
 * @property {boolean} reset a listing of all keys begins. Build a new copy, and drop the old one at the first page with caughtUp
 * @property {string} [reason] of a reset: why the cursor has ended
 * @property {boolean} more the next page follows at once
 * @property {boolean} complete you now have every write that a majority of its replicas held before this page
 * @property {string[]} missing the members that have not answered
 * @property {boolean} [caughtUp] the changes from before the call, or before the latest reset, have come. Always true without more
 * @property {boolean} [moving] with caughtUp: members are changing, so some earlier changes may come later
 * @property {boolean} [dropped] the bucket was dropped. The page has reset and caughtUp, no changes, and the cursor that has ended
 */

/**
 * Sends a request until it succeeds, or fails for good.
 * @template T
 * @param {(wait: number) => Promise<T>} request
 * @param {FollowOptions} options
 */
async function outlast(request, { signal, onError }) {
  for (let wait = WAIT; ;) {
    const began = now();
    try {
      return await request(wait);
    } catch (error) {
      if (!(error instanceof Unavailable)) throw error;
      if (error.problem?.parameter !== 'wait') onError?.(error);
      wait = 0; // a node that has too many waiters, or stalls, may still answer a plain read
      await sleep(began + PACE - now(), signal);
    }
  }
}

/**
 * @param {import('./keys.js').Target} target
 * @param {import('./options.js').Quorum & FollowOptions} options
 * @returns {AsyncGenerator<Entry | null, void>}
 */
export async function* watchKey(target, options) {
  target.refuseDots('watch');
  /** @type {{tag?: string} | undefined} a key without a value has no tag */
  let last;
  for (;;) {
    const began = now();
    const { entry, tag, unchanged } = await outlast((wait) => target.read({ ...options, wait: last && wait, unless: last?.tag }), options);
    const found = entry.siblings.length > 0;
    if (found && !tag) throw new DunlinError('the answer has no ETag, which a watch needs; a proxy may remove it');
    if (unchanged || (last && last.tag === tag)) {
      await sleep(began + PACE - now(), options.signal);
    } else {
      last = { tag };
      yield found ? entry : null;
    }
  }
}

/**
 * @param {import('./caller.js').Caller} caller
 * @param {string} bucket
 * @param {FollowOptions & {cursor?: string, prefix?: import('./values.js').Key, pageSize?: number}} options
 * @returns {AsyncGenerator<Page, void>}
 */
export async function* followBucket(caller, bucket, options) {
  /** @type {Map<string, string | undefined>} */
  const etags = new Map();
  const { prefix, pageSize = PAGE } = options;
  let { cursor } = options;
  let reason;
  /** @type {string | undefined} the token for the end of a catch-up. It costs the nodes disk, so only the first catch-up sends it */
  let until;
  let catchingUp = true;
  for (let waits = false; ;) {
    const began = now();
    const request = { method: 'GET', path: `/changes/${bucket}`, query: { cursor: cursor || undefined, until, prefix, limit: pageSize } };
    let answer;
    try {
      answer = await outlast((wait) => caller.send({ ...request, wait: waits ? wait : 0 }, options), options);
    } catch (error) {
      const problem = problemOf(error);
      if (until && problem?.status === 400 && problem.parameter === 'until') {
        until = undefined; // a node of release 0.4 does not know the parameter
        continue;
      }
      if (!cursor || !hasType(problem, 'start-over')) throw error;
      reason = problem?.detail;
      if (problem?.cause === 'dropped') yield droppedPage(cursor, reason);
      [cursor, until, catchingUp, waits] = [undefined, undefined, true, false];
      etags.clear();
      await sleep(began + PACE - now(), options.signal);
      continue;
    }
    const { json, node } = answer;
    if (!Array.isArray(json?.changes) || !json.cursor) throw new DunlinError(`${node.url}: the answer is no page of changes`);
    const changes = json.changes.flatMap((/** @type {any} */ doc) => newsOf(doc, etags, node.url));
    const { more = false, complete = false, missing = [], moving = false } = json;
    const caughtUp = json.caught_up || !more; // a node of release 0.4 sends no caught_up
    yield { changes, cursor: json.cursor, reset: !cursor, reason, more, complete, missing, caughtUp, moving, dropped: false };
    if (waits && !more && json.changes.length === 0) await sleep(began + PACE - now(), options.signal);
    [cursor, reason, waits] = [json.cursor, undefined, !more];
    if (caughtUp) catchingUp = false;
    until = catchingUp ? json.until || until : undefined;
  }
}

/**
 * The page that empties a follower's copy of a dropped bucket.
 * @param {string} cursor
 * @param {string | undefined} reason
 * @returns {Page}
 */
function droppedPage(cursor, reason) {
  return {
    changes: [], cursor, reset: true, reason, more: false, complete: false, missing: [], caughtUp: true, moving: false, dropped: true,
  };
}

/**
 * The event, unless it repeats the key's last state: each replica logs a write.
 * @param {any} doc
 * @param {Map<string, string | undefined>} etags the last state of the latest keys
 * @param {string} url of the node
 * @returns {Event[]}
 */
function newsOf(doc, etags, url) {
  const key = fromJSON(doc.key, doc.key_encoding);
  const id = base64(key);
  const etag = doc.deleted ? 'deleted' : doc.etag;
  const repeated = etag && etags.get(id) === etag;
  remember(etags, MOST_ETAGS, id, etag);
  if (doc.problem) return [{ key, error: errorOf(doc.problem, url) }];
  return repeated ? [] : [{ key, entry: doc.deleted ? null : new Entry(key, doc) }];
}
