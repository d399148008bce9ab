// Reads and writes of one key. A write replaces exactly what a read has shown, and changes nothing that the user has not named.

import { curl, reason, withQuery } from '../api.js';
import { ask } from './ask.js';
import { decode, escaped, fromBytes } from './names.js';

/** @typedef {{bucket: string, key: string, properties: import('../pages/buckets.js').Bucket, signal: AbortSignal}} Target  The key is a byte string. */
/**
 * @typedef {object} Reading
 * @property {import('./value.js').Value[]} values
 * @property {string} etag  empty without a value
 * @property {string} context
 * @property {boolean} degraded  Fewer replicas answered than R.
 * @property {boolean} alone  The read with the bucket's R has failed, so the values are those of one replica.
 * @property {string} failure  why that read has failed
 */
/**
 * A change without content deletes the key. Without `ttl`, the value keeps the expiry of `like`; a new key gets the bucket's.
 * @typedef {{content?: Uint8Array, like?: import('./value.js').Properties, ttl?: string, w?: string}} Change
 */
/** @typedef {{ok: boolean, stale?: boolean, unknown?: boolean, reason?: string, trace?: any[], line?: string}} Result */

export const ALL_VALUES = { Accept: 'application/vnd.dunlin.object+json' };
export const ONE_PRIMARY = '?r=1&pr=1';

/** @param {Target} t */
export const pathOf = (t) => `${t.bucket}/${escaped(t.key)}`;

/** @param {Target} t */
export const isStrong = (t) => t.properties.consistency === 'strong';

/** @param {import('../api.js').Answer} answer */
const valuesOf = (answer) => (answer.ok || answer.status === 404 ? answer.json?.values : undefined);

/**
 * Reads a key. Without a quorum it asks for any one primary, which a strong bucket does not allow.
 * @param {Target} t
 * @returns {Promise<Reading>}
 */
export async function read(t) {
  const get = (/** @type {string} */ query) => ask(`kv/${pathOf(t)}${query}`, { headers: ALL_VALUES, signal: t.signal });
  let answer = await get('');
  const failure = valuesOf(answer) ? '' : reason(answer);
  if (answer.status >= 500 && !isStrong(t)) answer = await get(ONE_PRIMARY);
  const values = valuesOf(answer);
  return {
    values: values ?? [],
    etag: (values?.length && answer.headers.get('ETag')) || '',
    context: answer.json?.context ?? '',
    degraded: answer.headers.has('Dunlin-Degraded'),
    alone: Boolean(failure && values),
    failure,
  };
}

/**
 * @param {import('../api.js').Answer} answer
 * @param {string} line
 * @returns {Result}
 */
const resultOf = (answer, line) => ({
  ok: answer.ok,
  stale: answer.status === 412,
  unknown: !answer.status || (answer.status >= 500 && answer.json?.outcome !== 'none'),
  reason: reason(answer),
  trace: answer.json?.trace,
  line,
});

/**
 * Only a line of a batch can name the moment of an expiry. It takes no If-Match, so this function makes the same check first.
 * @param {Target} t
 * @param {Reading} seen
 * @param {Change} change
 * @returns {Promise<Result>}
 */
async function writeUntil(t, seen, { content = new Uint8Array(), like, w }) {
  const now = await read(t);
  if (now.failure) return { ok: false, reason: now.failure };
  if (now.etag !== seen.etag) return { ok: false, stale: true };
  const [key, value] = [t.key, fromBytes(content)].map(btoa);
  const line = { op: 'put', bucket: t.bucket, key, key_encoding: 'base64', value, encoding: 'base64', ...like, context: seen.context };
  const [path, options] = [withQuery('batch', { w }), { method: 'POST', body: JSON.stringify(line) }];
  const answer = await ask(path, { ...options, signal: t.signal });
  const { status, problem } = answer.json ?? {};
  return resultOf(answer.ok ? { ...answer, status, ok: status < 300, json: problem } : answer, '');
}

/**
 * Writes or deletes a key, unless it has changed since the reading.
 * @param {Target} t
 * @param {Reading} seen
 * @param {Change} change
 * @returns {Promise<Result>}
 */
export async function write(t, seen, change) {
  const { content, like, ttl, w } = change;
  const keeps = content && !ttl && seen.values.length > 0;
  const nodeKeeps = keeps && (isStrong(t) || t.properties.type); // other buckets refuse keepttl
  if (keeps && !nodeKeeps && like?.expires) return writeUntil(t, seen, change);
  const parameters = { w, ttl: keeps ? 'none' : ttl, keepttl: nodeKeeps ? 'true' : '' };
  const headers = /** @type {Record<string, string>} */ (Object.fromEntries([
    ['Content-Type', like?.content_type],
    ['Content-Encoding', like?.content_encoding],
    ['Dunlin-Context', seen.context],
    seen.etag ? ['If-Match', seen.etag] : ['If-None-Match', '*'],
  ].filter(([, text]) => text)));
  const options = { method: content ? 'PUT' : 'DELETE', headers, body: content };
  const answer = await ask(withQuery(`kv/${pathOf(t)}`, { ...parameters, trace: 1 }), { ...options, signal: t.signal });
  const text = content && decode(content);
  const body = typeof text === 'string' && !/[\p{Cc}\ufeff]/u.test(text) ? text : content; // a terminal would change these characters
  return resultOf(answer, curl(withQuery(`kv/${pathOf(t)}`, parameters), { ...options, body }));
}
