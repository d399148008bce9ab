import { curl, withQuery } from '../api.js';
import { badge, card, command, field, h, notice, put, table } from '../dom.js';
import { count, list } from '../format.js';
import { drawAnswer } from '../keys/ask.js';
import { folderCards } from '../keys/folder.js';
import { escaped, parameter } from '../keys/names.js';

/** @typedef {{bucket: string, n: number, r: string | number, w: string | number, conflict: string, ttl: string | null, type?: string, consistency?: string, changes?: string, sloppy?: boolean}} Bucket */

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
const describe = (b) => [badge('plain', kindOf(b)), b.n, String(b.r), String(b.w), span(b.ttl) ?? '–', span(b.changes) ?? '–', quorumsOf(b)];

const PROPERTIES = ['Kind', 'N#', 'R#', 'W#', 'Lifetime#', 'Feed#', 'Quorums#'];

/** @type {import('../app.js').Page} */
export function bucketsPage(main, _query, signal) {
  const bucket = parameter('bucket');
  return bucket ? drawAnswer(main, `buckets/${escaped(bucket)}`, signal, (b) => oneBucket(main, b, signal))
    : drawAnswer(main, 'buckets', signal, (json) => allBuckets(main, json));
}

/**
 * @param {HTMLElement} main
 * @param {{buckets: Bucket[], missing?: string[]}} listing
 */
function allBuckets(main, { buckets, missing }) {
  const rows = h('div');
  const filter = h('input', { id: 'filter', type: 'search', input: () => draw() });
  const draw = () => {
    const found = buckets.filter((b) => b.bucket.includes(filter.value.trim()));
    put(rows, table(['Bucket', ...PROPERTIES], found.slice(0, ROWS).map((b) =>
      [h('a', { href: withQuery('#/buckets', { bucket: b.bucket }) }, b.bucket), ...describe(b)])),
    found.length > ROWS && h('p', { class: 'note' }, `${count(found.length - ROWS, 'more bucket')}. Type a part of a name to find them.`));
  };
  draw();
  put(main, card('Buckets', `${count(buckets.length, 'bucket')} with keys or properties. The first write makes a bucket.`,
    missing?.length ? notice('warn', `${list(missing)} did not answer, so some buckets may be absent.`) : null,
    buckets.length ? [h('div', { class: 'row' }, field('Name contains', filter)), rows] : h('p', {}, h('a', { href: '#/key' }, 'Write a first key.')),
    command(curl('buckets'))));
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
  put(main, card(`Bucket ${b.bucket}`, '', h('dl', { class: 'properties' }, properties), command(curl(`buckets/${b.bucket}`))));
  main.append(await folderCards(place, Boolean(b.changes), signal));
}
