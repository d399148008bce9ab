import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LockLost, Locked } from '../src/index.js';
import { URLS, absent, answer, broken, found, pause, problem, silence, stored, strong, world } from './world.js';

/** A client of one strong key. spoil gets each request and a function that runs it. */
function locks(t, spoil = (_, run) => run()) {
  const key = { value: undefined, version: 0 };
  function run({ method, headers, body }) {
    if (method === 'GET' && !key.value) return absent();
    if (method === 'GET') return headers['If-None-Match'] ? answer(304) : found([key.value], strong(key.version));
    const holds = headers['If-Match'] ? key.value && headers['If-Match'] === `"${key.version}"` : !key.value;
    if (!holds) return problem(412, 'precondition', 'none', strong(key.version));
    key.value = body;
    return stored(strong(++key.version));
  }
  return { key, ...world(t, (r) => spoil(r, () => run(r)), { urls: [URLS[0]] }) };
}

const untilAborted = ({ signal }) => new Promise((resolve) => signal.addEventListener('abort', resolve));

test('a lock renews itself, and is released when its work throws', async (t) => {
  const w = locks(t);
  await assert.rejects(w.run(w.bucket.withLock('k', async () => {
    assert.equal((await w.bucket.holder('k')).name, 'ann');
    await pause(35000);
    throw new Error('the work has failed');
  }, { holder: 'ann' })), /the work has failed/);
  assert.deepEqual(w.requests.filter((r) => r.method === 'PUT').map((r) => r.at), [0, 10000, 20000, 30000]);
  assert.deepEqual([w.key.value, w.timers.size], [undefined, 0]);
});

test('a short lock outlasts a slow node', async (t) => {
  const w = locks(t, (r, run) => (r.method === 'PUT' && r.nth > 0 ? pause(1100).then(() => stored(strong(1))) : run()));
  assert.equal(await w.run(w.bucket.withLock('k', () => pause(60000).then(() => 'done'), { ttlMs: 5000 })), 'done');
});

test('a holder that cannot renew knows it before the ttl ends', async (t) => {
  const w = locks(t, (r, run) => (r.nth === 0 ? run() : silence()));
  await assert.rejects(w.run(w.bucket.withLock('k', untilAborted)), LockLost);
  assert.deepEqual([w.now(), w.timers.size], [27000, 0]);
});

test('a lock that another has taken is lost, and stays with the other', async (t) => {
  for (const lasting of [untilAborted, () => {}]) {
    await t.test(async (t) => {
      const w = locks(t);
      await assert.rejects(w.run(w.bucket.withLock('k', (lock) => {
        Object.assign(w.key, { value: 'other', version: 9 });
        return lasting(lock);
      })), LockLost);
      assert.equal(w.key.value, 'other');
    });
  }
});

test('a lock outlasts lost answers whose retries the node has forgotten', async (t) => {
  const seen = new Set();
  const w = locks(t, (r, run) => {
    if (r.query.since) return problem(503, 'retry-forgotten');
    const first = r.method !== 'GET' && !seen.has(r.method) && seen.add(r.method);
    const response = run();
    return first ? broken() : response;
  });
  assert.equal(await w.run(w.bucket.withLock('k', () => 'done')), 'done');
  assert.equal(w.key.value, undefined);
});

test('a waiter gets the lock after its release, or Locked', async (t) => {
  const w = locks(t);
  w.key.value = 'bob ABCDEFGHIJKLMNOPQRSTUVWXYZ';
  await assert.rejects(w.run(w.bucket.withLock('k', assert.fail, { wait: false })), /held by "bob"$/);
  await assert.rejects(w.run(w.bucket.withLock('k', assert.fail, { timeoutMs: 2500 })), Locked);
  setTimeout(() => (w.key.value = undefined), 5000);
  assert.ok((await w.run(w.bucket.withLock('k', w.now))) >= 7500);
});

test('an abort while the lock is taken removes the key', async (t) => {
  const w = locks(t, (r, run) => (r.nth === 0 ? run() && silence() : run()));
  const abort = new AbortController();
  setTimeout(() => abort.abort(), 100);
  await assert.rejects(w.run(w.bucket.withLock('k', assert.fail, { signal: abort.signal })), { name: 'AbortError' });
  assert.deepEqual([w.key.value, w.key.version, w.timers.size], [undefined, 2, 0]);
});

test('the waiters of a client take turns, at a constant cost', async (t) => {
  const w = locks(t);
  const order = [];
  const numbers = [...Array(40).keys()];
  await w.run(Promise.all(numbers.map((i) => w.bucket.withLock('k', () => pause(100).then(() => order.push(i))))));
  assert.deepEqual(order, numbers);
  assert.ok(w.requests.length <= 3 * 40, `${w.requests.length} requests`);
  assert.equal(w.db.caller.waiters.size, 0);
});

test('a waiter behind others keeps its limits, and learns the name of the holder', async (t) => {
  const w = locks(t);
  w.key.value = 'bob ABCDEFGHIJKLMNOPQRSTUVWXYZ';
  const abort = new AbortController();
  const first = w.bucket.withLock('k', assert.fail, { signal: abort.signal }).catch((error) => error.name);
  const second = w.bucket.withLock('k', () => 'done');
  await assert.rejects(w.run(w.bucket.withLock('k', assert.fail, { wait: false })), /held by "bob"$/);
  await assert.rejects(w.run(w.bucket.withLock('k', assert.fail, { timeoutMs: 2500 })), /held by "bob"$/);
  assert.equal(w.now(), 2500);
  abort.abort();
  w.key.value = undefined;
  assert.deepEqual(await w.run(Promise.all([first, second])), ['AbortError', 'done']);
});

test('a holder whose key was deleted does not block the next waiter', async (t) => {
  const w = locks(t);
  w.bucket.withLock('k', silence);
  setTimeout(() => (w.key.value = undefined), 500);
  assert.equal(await w.run(w.bucket.withLock('k', w.now)), 1000);
});

test('waiters do not fail one after another when the cluster is down', async (t) => {
  const w = locks(t, () => pause(1000).then(() => problem(503, 'not-ready')));
  await w.run(Promise.all(Array.from({ length: 20 }, () => assert.rejects(w.bucket.withLock('k', assert.fail), { name: 'Unavailable' }))));
  assert.ok(w.now() < 15000);
});

test('a full queue delays no renewal, and a lock that is aborted there is never written', async (t) => {
  const w = locks(t, (r, run) => (r.path.includes('slow') ? pause(1500).then(() => problem(403, 'forbidden')) : run()));
  await w.run(w.bucket.withLock('k', async () => {
    const reads = Array.from({ length: 100 }, () => assert.rejects(w.bucket.get('slow')));
    await assert.rejects(w.bucket.withLock('k', assert.fail, { timeoutMs: 100 }), Locked); // it has passed the reads
    const takes = Array.from({ length: 100 }, (_, i) => assert.rejects(w.bucket.withLock(`slow${i}`, assert.fail)));
    await assert.rejects(w.bucket.withLock('other', assert.fail, { timeoutMs: 100 }), { name: 'Unavailable' });
    await Promise.all([...reads, ...takes]);
  }, { ttlMs: 1000 }));
  assert.ok(!w.requests.some((r) => r.path.endsWith('other')));
});

test('a waiter whose last try gets no answer names the holder that the others have seen', async (t) => {
  const w = locks(t, (r, run) => (r.nth < 2 ? run() : silence()));
  w.key.value = 'bob ABCDEFGHIJKLMNOPQRSTUVWXYZ';
  w.bucket.withLock('k', assert.fail);
  await assert.rejects(w.run(w.bucket.withLock('k', assert.fail, { timeoutMs: 500 })), /held by "bob"$/);
});

test('a number as wait means true, as in release 0.4', async (t) => {
  const w = locks(t);
  w.key.value = 'bob ABCDEFGHIJKLMNOPQRSTUVWXYZ';
  setTimeout(() => (w.key.value = undefined), 5000);
  assert.ok((await w.run(w.bucket.withLock('k', w.now, { wait: 200 }))) >= 5000);
});

test('a silent node delays the end of the taking by at most 4 s', async (t) => {
  const w = locks(t, silence);
  await assert.rejects(w.run(w.bucket.withLock('k', assert.fail, { timeoutMs: 1000 })));
  assert.ok(w.now() <= 5000, `${w.now()} ms`);
});
