import { curl, reason, request, withQuery } from '../api.js';
import { badge, card, command, field, form, h, notice, put, table } from '../dom.js';
import { clock, count, list } from '../format.js';

/** @typedef {{bucket: string, n: number, r: string | number, w: string | number, conflict: string, ttl: string | null, type?: string, consistency?: string}} Bucket */

const ROWS = 200; // buckets that are drawn at once
const PAGE = 50; // keys
const PREVIEW = 120; // characters of a value

/**
 * How a bucket treats concurrent writes, in one word.
 * @param {Bucket} b
 */
export const kindOf = (b) => (b.consistency === 'strong' ? 'strong' : b.type || b.conflict);

/** @param {Bucket} b */
const describe = (b) => [badge('plain', kindOf(b)), b.n, String(b.r), String(b.w), b.ttl ?? '–'];

const PROPERTIES = ['Kind', 'N#', 'R#', 'W#', 'Lifetime#'];

/** @type {import('../app.js').Page} */
export const bucketsPage = (main, query, signal) => (query.get('bucket') ? oneBucket : allBuckets)(main, query, signal);

/** @type {import('../app.js').Page} */
async function allBuckets(main, _query, signal) {
  const answer = await request('buckets', { signal });
  if (!answer.ok) return put(main, notice('bad', reason(answer)));
  /** @type {{buckets: Bucket[], missing?: string[]}} */
  const { buckets, missing } = answer.json;
  const rows = h('div');
  const filter = h('input', { id: 'filter', type: 'search', input: () => draw() });
  const draw = () => {
    const found = buckets.filter((b) => b.bucket.includes(filter.value.trim()));
    put(rows, table(['Bucket', ...PROPERTIES], found.slice(0, ROWS).map((b) =>
      [h('a', { href: withQuery('#/buckets', { bucket: b.bucket }) }, b.bucket), ...describe(b)])),
    found.length > ROWS && h('p', { class: 'note' }, `${count(found.length - ROWS, 'more bucket')}. Type a part of a name to find them.`));
  };
  draw();
  return put(main, card('Buckets', `${count(buckets.length, 'bucket')} with keys or properties. The first write makes a bucket.`,
    missing?.length ? notice('warn', `${list(missing)} did not answer, so some buckets may be absent.`) : null,
    buckets.length ? [h('div', { class: 'row' }, field('Name contains', filter)), rows] : h('p', {}, h('a', { href: '#/key' }, 'Write a first key.')),
    command(curl('buckets'))));
}

/** @param {any} entry  of a listing with values */
function preview(entry) {
  if (entry.problem) return badge('bad', entry.problem.detail);
  if (entry.siblings) return badge('warn', count(entry.siblings.length, 'sibling'));
  if (entry.encoding !== 'utf-8') return badge('plain', entry.content_type);
  return h('code', { class: 'preview' }, entry.value.slice(0, PREVIEW), entry.value.length > PREVIEW && '…');
}

/**
 * Escapes a key of a listing for a URL, byte by byte if it is not UTF-8.
 * @param {string} key
 * @param {string} [encoding]
 */
const escaped = (key, encoding) =>
  (encoding === 'base64' ? [...atob(key)].map((c) => `%${c.charCodeAt(0).toString(16).padStart(2, '0')}`).join('') : encodeURIComponent(key));

/** @type {import('../app.js').Page} */
async function oneBucket(main, query, signal) {
  const [bucket, prefix, after] = ['bucket', 'prefix', 'after'].map((name) => query.get(name) ?? '');
  const name = encodeURIComponent(bucket);
  // The fragment holds `after` in its escaped form, because it need not be text.
  const path = withQuery(`kv/${name}`, { prefix, values: 'true', limit: PAGE }) + (after && `&after=${after.replace(/[&#]/g, '')}`);
  const [properties, page] = await Promise.all([request(`buckets/${name}`, { signal }), request(path, { signal })]);
  if (!properties.ok) return put(main, notice('bad', reason(properties)));
  const input = h('input', { id: 'prefix', type: 'search', value: prefix });
  const row = (/** @type {any} */ e) => [
    e.key_encoding === 'base64' ? h('code', {}, escaped(e.key, 'base64')) : h('a', { class: 'key', href: withQuery('#/key', { bucket, key: e.key }) }, e.key),
    preview(e), e.modified ? clock(e.modified) : ''];
  const { keys, next, next_encoding: encoding } = page.json ?? {};
  return put(main,
    card(`Bucket ${bucket}`, '', table(PROPERTIES, [describe(properties.json)]), command(curl(`buckets/${name}`))),
    card('Keys', '',
      form(() => { location.hash = withQuery('#/buckets', { bucket, prefix: input.value }); }, field('Prefix', input), h('button', {}, 'List')),
      !page.ok ? notice('bad', reason(page)) : keys.length ? table(['Key', 'Value', 'Modified#'], keys.map(row)) : h('p', {}, 'No keys.'),
      next && h('p', {}, h('a', { id: 'next', href: withQuery('#/buckets', { bucket, prefix, after: escaped(next, encoding) }) }, 'Next page →')),
      command(curl(path))));
}
