import { curl, reason, request, withQuery } from '../api.js';
import { nodeName, timeline } from '../chart.js';
import { follow, regional, regionOf } from '../cluster.js';
import { badge, card, command, field, form, h, notice, put, refresh, select, table } from '../dom.js';
import { bytes, clock, count } from '../format.js';
import { drawRing } from '../ring.js';
import { kindOf } from './buckets.js';

/** @typedef {{value: string, encoding: string, content_type: string, content_encoding?: string, modified: string, expires?: string}} Value */
/** @typedef {(method: string, body?: string | Uint8Array, like?: Value) => Promise<void>} Write */

const SHOWN = 64 << 10; // bytes of a value; the rest is a download
const TEXT = 'text/plain; charset=utf-8';
const ALL_VALUES = { Accept: 'application/vnd.dunlin.object+json' };

/** @param {Value} v */
const bytesOf = (v) => (v.encoding === 'base64' ? Uint8Array.from(atob(v.value), (c) => c.charCodeAt(0)) : new TextEncoder().encode(v.value));

/**
 * A text area would change a carriage return.
 * @param {Value} v
 */
const editable = (v) => v.encoding === 'utf-8' && !v.content_encoding && v.value.length <= SHOWN && !v.value.includes('\r');

/** @param {Uint8Array} content */
function download(content) {
  const href = URL.createObjectURL(new Blob([content], { type: 'application/octet-stream' }));
  h('a', { href, download: 'value' }).click();
  URL.revokeObjectURL(href);
}

/**
 * @param {Value} v
 * @param {Write | false} keep
 */
function valueBox(v, keep) {
  const content = bytesOf(v);
  return h('div', { class: 'value' },
    h('pre', { tabindex: 0 }, v.encoding === 'utf-8' ? v.value.slice(0, SHOWN) : 'This value is not text.', v.encoding === 'utf-8' && v.value.length > SHOWN && '…'),
    h('small', {}, [v.content_type, bytes(content.length), `written ${clock(v.modified)}`, v.expires && `expires ${clock(v.expires)}`].filter(Boolean).join(' · ')),
    h('div', { class: 'row' },
      keep && h('button', { click: () => keep('PUT', content, v) }, 'Keep only this one'),
      !editable(v) && h('button', { click: () => download(content) }, 'Download')));
}

/** @param {any} explained  the answer of /cluster/explain */
function replicas(explained) {
  const shown = explained.replicas.filter((/** @type {any} */ r) => r.role === 'primary' || r.hint?.found)
    .sort((/** @type {any} */ a, /** @type {any} */ b) => regionOf(a.node).localeCompare(regionOf(b.node)));
  const holding = (/** @type {any} */ r) => {
    const copy = r.role === 'primary' ? r.copy : r.hint;
    if (!copy) return [badge('bad', 'does not answer'), ''];
    if (!copy.found) return ['nothing', ''];
    return [copy.deleted ? 'a tombstone' : count(copy.siblings.length, 'value'), h('code', {}, copy.digest.slice(0, 8))];
  };
  const region = (/** @type {number} */ i) => {
    const name = regionOf(shown[i].node);
    return regional() ? [(!i || name !== regionOf(shown[i - 1].node)) && h('b', {}, name)] : [];
  };
  return {
    placement: { partition: explained.partition, replicas: shown },
    content: [
      explained.agree ? notice('good', 'All replicas agree.') : notice('warn', 'The replicas differ, or one does not answer. Reads and anti-entropy repair differences.'),
      table([...(regional() ? ['Region'] : []), 'Node', 'Role', 'Holds', 'Digest'], shown.map((/** @type {any} */ r, /** @type {number} */ i) =>
        [...region(i), nodeName(r.node), r.role === 'primary' ? 'primary' : 'has a hint', ...holding(r)]))],
  };
}

/**
 * The values of a key, and the form that replaces them.
 * @param {Value[]} values
 * @param {HTMLElement | false} quorum
 * @param {Write} write
 */
function editor(values, quorum, write) {
  const several = values.length > 1;
  const text = h('textarea', { id: 'text', rows: 4, spellcheck: 'false', class: 'wide' }, values.every(editable) && values.map((v) => v.value).join('\n'));
  return [
    several && notice('warn', `${values.length} siblings: their writers had not seen each other’s values. Keep one, or merge them below.`),
    values.length ? h('div', { class: 'values' }, values.map((v) => valueBox(v, several && write))) : h('p', {}, 'The key has no value.'),
    field(several ? 'Merged value' : 'New value', text),
    form(() => write('PUT', text.value, values.every(editable) ? values[0] : undefined),
      quorum && field('W', quorum),
      h('button', { id: 'write', class: 'primary' }, several ? 'Write the merge' : 'Write'),
      values.length > 0 && h('button', { type: 'button', click: () => confirm('Delete this key?') && write('DELETE') }, 'Delete'))];
}

/**
 * @param {HTMLElement} parent
 * @param {string} name  bucket and key, escaped
 * @param {AbortSignal} signal
 */
async function showKey(parent, name, signal) {
  const properties = await request(`buckets/${name.split('/')[0]}`, { signal });
  if (!properties.ok) return put(parent, notice('bad', reason(properties)));
  const strong = kindOf(properties.json) === 'strong';
  const words = regional() ? ['one', 'local', 'quorum', 'each', 'all'] : ['one', 'quorum', 'all'];
  const quorum = !strong && select({ id: 'w' }, words, words[1]);
  const [ring, copies, values, outcome] = [h('div'), h('div'), h('div'), h('div', { id: 'outcome', 'aria-live': 'polite' })];
  /** @type {import('../ring.js').Placement | undefined} */
  let placement;
  const load = async () => {
    // The replicas come first: a read would repair what they show.
    const explained = await request(`cluster/explain/${name}`, { signal });
    const read = await request(`kv/${name}`, { headers: ALL_VALUES, signal });
    const found = explained.ok ? replicas(explained.json) : null;
    placement = found?.placement;
    put(ring, drawRing(placement));
    put(copies, found?.content ?? notice('bad', reason(explained)));
    /** @type {Write} */
    const write = async (method, body, like) => {
      const path = withQuery(`kv/${name}`, { w: quorum ? quorum.value : '' });
      const options = { method, body, headers: headersOf(read, strong, method === 'PUT' && (like ?? { content_type: TEXT })) };
      const answer = await request(`${path}${quorum ? '&' : '?'}trace=1`, { ...options, signal });
      if (answer.ok) await load();
      put(outcome, answer.ok ? notice('good', method === 'PUT' ? 'Written.' : 'Deleted.') : notice('bad', reason(answer)),
        answer.json?.trace && timeline(answer.json.trace), command(curl(path, options)));
    };
    put(values, read.ok || read.status === 404 ? editor(read.json.values ?? [], quorum, write) : notice('bad', reason(read)));
  };
  await load();
  follow(() => refresh(ring, drawRing(placement)), signal);
  return put(parent, h('div', { class: 'split' },
    card('Replicas', '', ring, copies, command(curl(`cluster/explain/${name}`))),
    card('Value', ['Kind of the bucket: ', badge('plain', kindOf(properties.json))], values, outcome, command(curl(`kv/${name}`, { headers: ALL_VALUES })))));
}

/**
 * The headers of a write that replaces exactly what a read has shown.
 * @param {import('../api.js').Answer} read
 * @param {boolean} strong
 * @param {Partial<Value> | false} value
 */
function headersOf(read, strong, value) {
  const etag = read.ok ? read.headers.get('ETag') : null;
  return /** @type {Record<string, string>} */ (Object.fromEntries([
    ['Content-Type', value && value.content_type],
    ['Content-Encoding', value && value.content_encoding],
    ['Dunlin-Context', !strong && read.json.context],
    ['If-Match', strong && etag],
    ['If-None-Match', strong && !etag && '*'],
  ].filter(([, text]) => text)));
}

/** @type {import('../app.js').Page} */
export async function keyPage(main, query, signal) {
  const [bucket, key] = ['bucket', 'key'].map((name) => query.get(name) ?? '');
  const inputs = [h('input', { id: 'bucket', required: true, value: bucket || 'demo' }), h('input', { id: 'key', required: true, value: key || 'greeting', class: 'wide' })];
  const look = () => {
    const target = withQuery('#/key', { bucket: inputs[0].value.trim(), key: inputs[1].value });
    if (target === location.hash) dispatchEvent(new Event('hashchange'));
    location.hash = target;
  };
  const result = h('div');
  put(main, card('Key', 'See which nodes hold a key, whether they agree, and what a write does.',
    form(look, field('Bucket', inputs[0]), field('Key', inputs[1]), h('button', { id: 'look', class: 'primary' }, 'Look up'))), result);
  if ([bucket, key].some((text) => text === '.' || text === '..')) put(result, notice('bad', 'A browser cannot send this name in a path. Use curl --path-as-is.'));
  else if (bucket && key) await showKey(result, `${encodeURIComponent(bucket)}/${encodeURIComponent(key)}`, signal);
}
