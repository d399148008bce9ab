import { curl, withQuery } from '../api.js';
import { badge, card, command, field, h, notice, put, select, table } from '../dom.js';
import { bytes, count, list, number } from '../format.js';
import { ask, drawAnswer } from '../keys/ask.js';
import { folderCards } from '../keys/folder.js';
import { escaped, parameter } from '../keys/names.js';

/** @typedef {{keys: number, bytes: number, complete: boolean, full: boolean}} Usage */
/** @typedef {{bucket: string, n: number, r: string | number, w: string | number, conflict: string, ttl: string | null, type?: string, consistency?: string, changes?: string, sloppy?: boolean, max_size?: string, usage?: Usage}} Bucket */

const ROWS = 200; // buckets that are drawn at once

/**
 * How a bucket treats concurrent writes, in one word.
 * @param {Bucket} b
 */
export const kindOf = (b) => (b.consistency === 'strong' ? 'strong' : b.type || b.conflict);

/**
 * Shortens a duration such as 24h0m0s.
 * @param {string | null} [text]
 */
const span = (text) => text?.replace(/([hm])(0m)?0s$/, '$1');

/** @param {Bucket} b */
const quorumsOf = (b) => (b.sloppy === false || b.consistency === 'strong' ? 'strict' : 'sloppy');

/** @param {Bucket} b */
function usageOf({ usage, max_size: limit = '–' }) {
  if (!usage) return ['–', '–', limit];
  const about = usage.complete ? '' : '~';
  return [about + number(usage.keys), about + bytes(usage.bytes), usage.full ? badge('bad', `${limit}, full`) : limit];
}

/** @param {Bucket[]} buckets */
const estimateNotice = (buckets) => buckets.some((b) => b.usage?.complete === false)
  && notice('warn', 'Figures with ~ are estimates, because members are down, starting or not updated.');

/** @param {Bucket} b */
const describe = (b) =>
  [badge('plain', kindOf(b)), ...usageOf(b), b.n, String(b.r), String(b.w), span(b.ttl) ?? '–', span(b.changes) ?? '–', quorumsOf(b)];

const PROPERTIES = ['Kind', 'Keys#', 'Size#', 'Quota#', 'N#', 'R#', 'W#', 'Lifetime#', 'Feed#', 'Quorums#'];

/** @type {import('../app.js').Page} */
export async function bucketsPage(main, _query, signal) {
  const bucket = parameter('bucket');
  const path = bucket ? `buckets/${escaped(bucket)}` : 'buckets';
  /** @param {any} json */
  const draw = (json) => (bucket ? oneBucket(main, json, signal) : allBuckets(main, json));
  const answer = await ask(`${path}?usage=true`, { signal });
  if (answer.ok) return draw(answer.json);
  return drawAnswer(main, answer.status === 400 ? path : `${path}?usage=true`, signal, draw); // release 0.4 refuses the parameter
}

/**
 * @param {HTMLElement} main
 * @param {{buckets: Bucket[], missing?: string[]}} listing
 */
function allBuckets(main, { buckets, missing }) {
  const rows = h('div');
  const filter = h('input', { id: 'filter', type: 'search', input: () => draw() });
  const order = select({ id: 'order', change: () => draw() }, ['name', 'size'], 'name');
  const draw = () => {
    const found = buckets.filter((b) => b.bucket.includes(filter.value.trim()));
    if (order.value === 'size') found.sort((a, b) => (b.usage?.bytes ?? 0) - (a.usage?.bytes ?? 0));
    put(rows, table(['Bucket', ...PROPERTIES], found.slice(0, ROWS).map((b) =>
      [h('a', { href: withQuery('#/buckets', { bucket: b.bucket }) }, b.bucket), ...describe(b)])),
    found.length > ROWS && h('p', { class: 'note' }, `${count(found.length - ROWS, 'more bucket')}. Type a part of a name to find them.`));
  };
  draw();
  put(main, card('Buckets', `${count(buckets.length, 'bucket')} with keys or properties. The first write makes a bucket.`,
    missing?.length ? notice('warn', `${list(missing)} did not answer, so some buckets may be absent.`) : null,
    estimateNotice(buckets),
    buckets.length ? [h('div', { class: 'row' }, field('Name contains', filter), field('Order by', order)), rows]
      : h('p', {}, h('a', { href: '#/key' }, 'Write a first key.')),
    command(curl('buckets?usage=true'))));
}

/**
 * @param {HTMLElement} main
 * @param {Bucket} b
 * @param {AbortSignal} signal
 */
async function oneBucket(main, b, signal) {
  const [prefix, after, before, last, flat] = ['prefix', 'after', 'before', 'last', 'flat'].map(parameter);
  const place = { bucket: b.bucket, prefix, after, before, last: Boolean(last), flat: Boolean(flat) };
  const properties = describe(b).map((value, i) => h('div', {}, h('dt', {}, PROPERTIES[i].replace('#', '')), h('dd', {}, value)));
  put(main, card(`Bucket ${b.bucket}`, '', h('dl', { class: 'properties' }, properties), estimateNotice([b]),
    command(curl(`buckets/${b.bucket}?usage=true`))));
  main.append(await folderCards(place, Boolean(b.changes), signal));
}
