// One page of a folder. A node lists flat keys, so this module groups them at the next slash, and jumps over the rest of each folder.

import { reason } from '../api.js';
import { ask } from './ask.js';
import { escaped, fromAnswer, withNames } from './names.js';

/**
 * All names are byte strings. The page begins after `after`, or ends before `before`, or is the last one.
 * @typedef {{bucket: string, prefix: string, flat: boolean, after?: string, before?: string, last?: boolean}} Place
 */
/** @typedef {{name: string, folder: boolean, listed?: any}} Entry  `listed` is the key's entry in a listing with values. */
/** @typedef {{entries: Entry[], after: string, next: string, failure: string}} Page  `next` is the `after` of the next page. */

const ENTRIES = 50; // of a page
const KEYS = 200; // of a request
const REQUESTS = 25; // of a scan; a page of large folders is shorter
const LONGEST = 1024; // bytes of a key, and of a bound

/**
 * The entry under which a key appears.
 * @param {Place} place
 * @param {string} key
 * @returns {Entry}
 */
export function entryOf({ prefix, flat }, key) {
  const slash = flat ? -1 : key.indexOf('/', prefix.length);
  return slash < 0 ? { name: key, folder: false } : { name: key.slice(0, slash + 1), folder: true };
}

/**
 * A bound after a key, and after the other keys of its folder. Only keys that go on with the byte 255 can sort later in that folder.
 * @param {Place} place
 * @param {string} key
 */
function past(place, key) {
  const { name, folder } = entryOf(place, key);
  return folder && name.length < LONGEST && key < `${name}\xff` ? `${name}\xff` : key;
}

/**
 * @param {Place} place
 * @param {Record<string, string | number | undefined>} parameters
 */
export const listingPath = ({ bucket, prefix }, parameters) => withNames(`kv/${escaped(bucket)}`, { prefix, ...parameters });

/** @param {any} listed  a key of a listing, or a change */
export const keyOf = (listed) => (typeof listed === 'string' ? fromAnswer(listed) : fromAnswer(listed.key, listed.key_encoding));

/**
 * Finds the entries beyond a name, until it has one more than a page holds. `rest` is where a scan that was cut short would go on.
 * @param {Place} place
 * @param {string} from
 * @param {boolean} reverse
 * @param {AbortSignal} signal
 */
async function scan(place, from, reverse, signal) {
  /** @type {Entry[]} */
  const entries = [];
  let rest = from;
  const latest = () => entries.at(-1)?.name ?? from;
  // A listing may end at a deleted key, in a folder whose other keys are still to come.
  const known = () => entryOf(place, rest).name === latest();
  for (let i = 0; i < REQUESTS && entries.length <= ENTRIES; i++) {
    const bound = reverse ? { reverse: 'true', before: known() ? latest() : rest } : { after: known() ? past(place, rest) : rest };
    const answer = await ask(listingPath(place, { ...bound, limit: KEYS }), { signal });
    if (!answer.ok) return { entries: [], rest: '', failure: reason(answer) };
    for (const listed of answer.json.keys) {
      const entry = entryOf(place, keyOf(listed));
      if (entry.name !== latest()) entries.push(entry);
    }
    rest = fromAnswer(answer.json.next ?? '', answer.json.next_encoding);
    if (!rest) break;
  }
  return { entries: entries.slice(0, ENTRIES + 1), rest: rest && known() ? latest() : rest, failure: '' };
}

/**
 * Adds the values to the keys of a page, with a listing for each run of keys between folders. It stops when a listing is cut by its size.
 * @param {Place} place
 * @param {Page} page
 * @param {AbortSignal} signal
 */
async function addValues(place, { entries, after }, signal) {
  for (let i = 0; i < entries.length; i++) {
    const first = i;
    while (entries[i] && !entries[i].folder) i++;
    if (i === first) continue;
    const bound = past(place, entries[first - 1]?.name ?? after);
    const answer = await ask(listingPath(place, { after: bound, values: 'true', limit: i - first }), { signal });
    if (!answer.ok) return;
    const found = new Map(answer.json.keys.map((/** @type {any} */ listed) => [keyOf(listed), listed]));
    for (const entry of entries.slice(first, i)) entry.listed = found.get(entry.name);
    if (answer.json.next && found.size < i - first) return;
  }
}

/**
 * @param {Place} place
 * @param {AbortSignal} signal
 * @returns {Promise<Page>}
 */
export async function listPage(place, signal) {
  let after = place.after ?? '';
  if (place.before || place.last) {
    const { entries, rest, failure } = await scan(place, place.before ?? '', true, signal);
    if (failure) return { entries: [], after: '', next: '', failure };
    // After a scan that was cut short, the page leaves out the last entry. A forward scan then has requests for all the others.
    after = entries[ENTRIES]?.name ?? (rest && (entries.at(-1)?.name ?? rest));
  }
  const { entries, rest, failure } = await scan(place, after, false, signal);
  const page = { entries: entries.slice(0, ENTRIES), after, next: entries.length > ENTRIES ? entries[ENTRIES - 1].name : rest, failure };
  await addValues(place, page, signal);
  return page;
}
