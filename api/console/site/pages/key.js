// The page Key: the replicas of a key and its values. Both follow the cluster while the page is open.

import { curl, every, reason, sleep } from '../api.js';
import { cluster, follow } from '../cluster.js';
import { badge, card, command, field, form, h, notice, put, refresh } from '../dom.js';
import { ask, drawAnswer, PAUSE } from '../keys/ask.js';
import { editor } from '../keys/editor.js';
import { escaped, fromText, go, nameField, parameter, trail, withNames } from '../keys/names.js';
import { drawReplicas, holders } from '../keys/replicas.js';
import { ALL_VALUES, isStrong, ONE_PRIMARY, pathOf, read } from '../keys/store.js';
import { drawRing } from '../ring.js';
import { kindOf } from './buckets.js';

/**
 * @param {HTMLElement} parent
 * @param {import('../keys/store.js').Target} t
 */
async function showKey(parent, t) {
  const { signal } = t;
  const explain = `cluster/explain/${pathOf(t)}`;
  const [ring, copies, line] = [h('div'), h('div', { id: 'replicas' }), h('div', { class: 'line' })];
  /** @type {import('../api.js').Answer} */
  let explained;
  /** @type {import('../keys/store.js').Reading | undefined} */
  let reading;
  let digests = '';

  const now = () => Date.parse(explained.headers.get('Date') ?? '') || Date.now();
  const draw = () => {
    const replicas = explained.ok && cluster.status !== 0 && holders(explained.json);
    refresh(ring, drawRing(replicas ? { partition: explained.json.partition, replicas } : undefined));
    refresh(copies, replicas ? drawReplicas(replicas, isStrong(t) || Boolean(t.properties.type), now())
      : notice('bad', reason(explained.ok ? { ...explained, status: 0 } : explained)));
  };

  // A read repairs the replicas, and may be large. So it comes second, and only if its answer may differ from the last one.
  const look = async (/** @type {boolean} */ written) => {
    explained = await ask(`${explain}?timeout=2s`, { signal, limit: 10 * 1000 });
    draw();
    const before = digests;
    digests = JSON.stringify(explained.ok && explained.json.replicas.map((/** @type {any} */ r) => [r.error, r.copy?.digest, r.hint?.digest]));
    const expired = reading?.values.some((v) => v.expires && Date.parse(v.expires) <= now());
    if (!written && reading && !reading.failure && !reading.degraded && !expired && digests === before) return;
    reading = await read(t);
    values.show(reading);
    refresh(line, command(curl(`kv/${pathOf(t)}${reading.alone ? ONE_PRIMARY : ''}`, { headers: ALL_VALUES })));
  };

  // Looks take turns, so an old answer never replaces a newer one.
  let turn = Promise.resolve();
  const inTurn = (/** @type {boolean} */ written) => (turn = turn.then(() => look(written)));
  const values = editor(t, () => inTurn(true));
  put(parent, h('div', { class: 'split key-page' },
    card('Replicas', '', ring, copies, command(curl(explain))),
    card('Value', ['Kind of the bucket: ', badge('plain', kindOf(t.properties))], values.parts, line)));
  await inTurn(false);
  follow(draw, signal);
  sleep(PAUSE, signal).then(() => every(PAUSE, () => inTurn(false), signal));
}

/** @type {import('../app.js').Page} */
export async function keyPage(main, query, signal) {
  const [bucket, key] = ['bucket', 'key'].map(parameter);
  const bucketInput = h('input', { id: 'bucket', required: true, value: query.get('bucket') || 'demo' });
  const name = nameField('Key', key || 'greeting', { id: 'key', required: true });
  const look = () => go(withNames('#/key', { bucket: fromText(bucketInput.value.trim()), key: name.read() }));
  const result = h('div');
  put(main, card('Key', 'See which nodes hold a key, whether they agree, and what a write does.',
    form(look, field('Bucket', bucketInput), field(name.title, name.input), h('button', { id: 'look', class: 'primary' }, 'Look up')),
    bucket && key && trail(bucket, key)), result);
  if ([bucket, key].some((text) => text === '.' || text === '..')) put(result, notice('bad', 'A browser cannot send this name in a path. Use curl --path-as-is.'));
  else if (bucket && key) await drawAnswer(result, `buckets/${escaped(bucket)}`, signal, (properties) => showKey(result, { bucket, key, properties, signal }));
}
