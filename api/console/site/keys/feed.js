// Follows the feed of a bucket. It asks without `wait`, so it holds no connection between two looks.

import { reason } from '../api.js';
import { ask } from './ask.js';
import { escaped, withNames } from './names.js';

/**
 * `skipped`: the follower has gone on from the present, so a listing may be out of date.
 * @typedef {{changes: any[], skipped: boolean, missing: string[], failure: string}} News
 */

const CHANGES = 50; // of a request
const REQUESTS = 4; // of a look; the follower skips what a busier bucket has beyond that

/**
 * @param {string} bucket
 * @param {string} prefix
 * @param {string} cursor
 */
export const feedPath = (bucket, prefix, cursor) => withNames(`changes/${escaped(bucket)}`, { prefix, cursor });

/**
 * Returns a function that gives the changes since its last call. Its first call only finds the present.
 * @param {string} bucket
 * @param {string} prefix
 * @param {AbortSignal} signal
 * @returns {() => Promise<News>}
 */
export function follower(bucket, prefix, signal) {
  let cursor = 'now';
  return async () => {
    /** @type {News} */
    const news = { changes: [], skipped: false, missing: [], failure: '' };
    for (let i = 0; i <= REQUESTS; i++) {
      if (i === REQUESTS) cursor = 'now';
      const fresh = cursor === 'now';
      const answer = await ask(`${feedPath(bucket, prefix, cursor)}&limit=${CHANGES}`, { signal, limit: 10 * 1000 });
      if (answer.status === 410 && !fresh) {
        cursor = 'now';
        continue;
      }
      if (!answer.ok) return { ...news, failure: reason(answer) };
      cursor = answer.json.cursor;
      news.changes.push(...answer.json.changes);
      news.missing = answer.json.missing ?? [];
      news.skipped = fresh;
      if (fresh || !answer.json.more) break;
    }
    return news;
  };
}
