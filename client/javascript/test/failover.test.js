import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { Dunlin, DunlinError, Forbidden, OutcomeUnknown, PreconditionFailed, Unavailable } from '../src/index.js';
import { URLS, answer, broken, found, pause, problem, silence, stored, strong, world } from './world.js';

const ONE = { urls: [URLS[0]] };
const nodes = (requests) => requests.map((r) => r.node).join(' ');

test('a silent first node gets no request, and calls share its probe', async (t) => {
  const w = world(t, () => stored(), { probe: (r) => (r.node === 'n1' ? silence() : answer(200, {})) });
  await w.run(Promise.all(Array.from({ length: 30 }, () => w.bucket.put('k', 'v'))));
  assert.ok(!nodes(w.requests).includes('n1'));
  assert.equal(nodes(w.probes), 'n1 n2 n3');
  assert.equal(w.now(), 250);
});

test('a write leaves a node that freezes, and is repeated unchanged with since', async (t) => {
  const w = world(t, (r) => (r.nth === 0 ? silence() : stored()), { probe: (r) => (r.node === 'n1' && r.nth > 0 ? silence() : answer(200, {})) });
  const value = new Uint8Array([97]);
  const put = w.bucket.put('k', value);
  value[0] = 98;
  await w.run(put);
  const [first, second] = w.requests;
  assert.ok(first.signal.aborted && second.at < 2500);
  assert.deepEqual([second.node, second.body, second.headers], ['n2', 'a', first.headers]);
  assert.deepEqual([first.query, second.query], [{ replace: 'true' }, { replace: 'true', since: '0' }]);
});

test('an attempt stays while no other node passes a probe', async (t) => {
  const w = world(t, () => pause(5500).then(() => stored()), { probe: (r) => (r.nth === 0 ? answer(200, {}) : silence()) });
  await w.run(w.bucket.put('k', 'v'));
  assert.equal(w.requests.length, 1);
});

test('limits double, and the default deadline names each node', async (t) => {
  const w = world(t, silence);
  await assert.rejects(w.run(w.bucket.get('k')), (e) => e instanceof Unavailable && URLS.every((url) => e.message.includes(url)));
  assert.deepEqual([...w.requests.map((r) => r.at), w.now()].map((ms) => Math.floor(ms / 1000)), [0, 6, 18, 30]);
});

test('a node that stalls is avoided for 30 s', async (t) => {
  const w = world(t, (r) => (r.nth === 0 ? silence() : found(['v'])));
  while (w.now() < 45000) await w.run(w.bucket.get('k').then(() => pause(500)));
  const back = w.requests.slice(1).find((r) => r.node === 'n1').at;
  assert.ok(back >= 36000 && back < 40000, `back after ${back} ms`);
});

test('an error says whether the write may have happened', async (t) => {
  const refused = () => broken(Object.assign(new Error('refused'), { syscall: 'connect' }));
  const html = (status) => () => new Response('<html>', { status, headers: { 'Content-Type': 'text/html' } });
  for (const [name, answers, kind, attempts] of [
    ['no connection', [refused], Unavailable, 5],
    ['nothing stored', [() => problem(503, 'quorum-unavailable')], Unavailable, 5],
    ['a broken connection', [() => broken(), refused], OutcomeUnknown, 5],
    ['indeterminate', [() => problem(504, 'timeout', 'indeterminate'), () => problem(403, 'forbidden')], OutcomeUnknown, 2],
    ['a page of a proxy', [html(200)], OutcomeUnknown, 5],
    ['a refusal of a proxy', [html(401)], Forbidden, 1],
    ['a redirect', [html(302)], DunlinError, 1],
    ['forgotten', [() => broken(), () => problem(503, 'retry-forgotten')], OutcomeUnknown, 2],
    ['412 after a lost answer', [() => broken(), () => problem(412, 'precondition')], OutcomeUnknown, 2],
    ['the same of a strong key', [() => broken(), () => problem(412, 'precondition', 'none', strong(1))], PreconditionFailed, 2],
  ]) {
    await t.test(name, async (t) => {
      const w = world(t, (r) => (answers[r.nth] ?? answers.at(-1))(), ONE);
      await assert.rejects(w.run(w.bucket.put('k', 'v')), (e) => e.constructor === kind);
      assert.deepEqual([w.requests.length, w.probes.length, w.timers.size], [attempts, 0, 0]);
    });
  }
});

test('a caller can repeat a write whose outcome is unknown', async (t) => {
  const w = world(t, (r) => [() => found(['1'], strong(7)), silence, () => found(['9'], strong(9)), stored][r.nth](), ONE);
  await w.run(w.bucket.get('k'));
  const { idempotencyKey, since } = await w.run(w.bucket.put('k', 'v', { timeoutMs: 100 })).catch((e) => e);
  await w.run(w.bucket.get('k'));
  await w.run(w.bucket.put('k', 'v', { idempotencyKey, since }));
  assert.deepEqual([w.requests[3].headers, w.requests[3].query.since], [w.requests[1].headers, '7']);
});

test('retries have a budget', async (t) => {
  const w = world(t, () => problem(504, 'timeout'));
  await w.run(Promise.allSettled(Array.from({ length: 300 }, () => w.bucket.get('k'))));
  assert.ok(w.requests.length >= 400 && w.requests.length <= 402, `${w.requests.length} attempts`);
});

test('Retry-After is honoured, unless it passes the deadline', async (t) => {
  const w = world(t, (r) => (r.nth === 1 ? stored() : problem(503, 'overloaded', 'none', { 'Retry-After': r.nth ? '60' : '3' })), ONE);
  await w.run(w.bucket.put('k', 'v'));
  assert.ok(w.now() >= 3000);
  await assert.rejects(w.run(w.bucket.put('k', 'v')), Unavailable);
  assert.ok(w.now() < 5000);
});

test('a degraded read is repeated at a spare node', async (t) => {
  const w = world(t, (r) => (r.nth === 0 ? found(['old'], { 'Dunlin-Degraded': 'yes' }) : found(['new'])));
  assert.equal((await w.run(w.bucket.get('k'))).text(), 'new');
});

test('an abort ends a read with its reason, and a write that was sent with OutcomeUnknown', async (t) => {
  const w = world(t, silence);
  const abort = new AbortController();
  const { signal } = abort;
  const calls = [w.bucket.get('k', { signal }), w.bucket.put('k', 'v', { signal })];
  setTimeout(() => abort.abort(), 500);
  const [read, write] = await w.run(Promise.allSettled(calls));
  assert.equal(read.reason, signal.reason);
  assert.ok(write.reason instanceof OutcomeUnknown && write.reason.cause === signal.reason);
  await assert.rejects(w.run(w.bucket.put('k', 'v', { signal })), (e) => e === signal.reason);
  assert.deepEqual([w.requests.length, w.timers.size], [2, 0]);
});

test('close ends calls and probes', async (t) => {
  const w = world(t, silence, { probe: silence });
  setTimeout(() => w.db.close(), 300);
  await assert.rejects(w.run(w.bucket.watch('k').next()), /closed/);
  assert.equal(w.timers.size, 0);
});

test('nothing shows the token', async (t) => {
  const w = world(t, () => problem(401, 'unauthenticated'), { token: ' dnl_secret\n' });
  const error = await w.run(w.bucket.get('k')).catch((e) => e);
  assert.equal(w.requests[0].headers.Authorization, 'Bearer dnl_secret');
  const hidden = (thing) => !inspect(thing, { depth: null }).includes('secret');
  assert.ok(hidden(error) && hidden(w.db));
  for (const make of [() => new Dunlin('http://a:secret@n1'), () => new Dunlin('http://a:secret@'), () => new Dunlin(URLS, { token: 'a\nsecret' })]) {
    assert.throws(make, (e) => e instanceof TypeError && hidden(e));
  }
});
