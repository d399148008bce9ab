import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { OutcomeUnknown, Unavailable } from '../src/index.js';
import { URLS, answer, found, pause, silence, stored, world } from './world.js';

const ONE = { urls: [URLS[0]] };
const times = (n, call) => Array.from({ length: n }, (_, i) => call(i));

test('100 calls run at once, and the others follow in order', async (t) => {
  const w = world(t, () => pause(1000).then(() => stored()), ONE);
  await w.run(Promise.all(times(250, (i) => w.bucket.put('k', String(i)))));
  assert.deepEqual(w.requests.map((r) => [Number(r.body), r.at]), times(250, (i) => [i, Math.floor(i / 100) * 1000]));
  assert.equal(w.timers.size, 0);
});

test('the default deadline leaves out the wait, and timeoutMs includes it', async (t) => {
  const w = world(t, () => pause(4000).then(() => stored()), { ...ONE, maxCalls: 1 });
  const calls = times(30, () => w.bucket.put('k', 'v'));
  await assert.rejects(w.run(w.bucket.put('k', 'late', { timeoutMs: 5000 })), Unavailable);
  assert.equal(w.now(), 5000);
  await w.run(Promise.all(calls));
  assert.deepEqual([w.requests.length, w.now()], [30, 120000]);
});

test('waiting calls fail together, and unsent, when no node answers', async (t) => {
  for (const timeoutMs of [undefined, 1000]) {
    await t.test(async (t) => {
      const w = world(t, silence, { ...ONE, maxCalls: 2 });
      const errors = await w.run(Promise.all(times(20, () => w.bucket.put('k', 'v', { timeoutMs }).catch((e) => e.constructor))));
      assert.deepEqual(errors, times(20, (i) => (i < 2 ? OutcomeUnknown : Unavailable)));
      assert.ok(w.now() < 31000);
    });
  }
});

test('an aborted call leaves the queue, and close empties it', async (t) => {
  const w = world(t, () => pause(1000).then(() => stored()), { ...ONE, maxCalls: 1 });
  const abort = new AbortController();
  const calls = times(4, (i) => w.bucket.put('k', String(i), { signal: i === 1 ? abort.signal : undefined }));
  abort.abort();
  setTimeout(() => w.db.close(), 1500);
  const results = await w.run(Promise.allSettled(calls));
  assert.deepEqual(results.map((r) => r.reason?.name), [undefined, 'AbortError', 'OutcomeUnknown', 'DunlinError']);
  assert.deepEqual(w.requests.map((r) => r.body), ['0', '2']);
});

test('a blocked event loop is not blamed on a node', async (t) => {
  const afterBlock = (response) => pause(10).then(() => w.block(60000)).then(() => pause(10)).then(() => response);
  const probe = (r) => (r.nth === 0 ? afterBlock(answer(200, {})) : answer(200, {}));
  const w = world(t, () => afterBlock(stored()), { probe, maxCalls: 1 });
  await w.run(Promise.all(times(3, () => w.bucket.put('k', 'v'))));
  assert.equal(w.requests.length, 3);
  assert.ok(!w.probes[0].signal.aborted);
});

test('a long poll takes no place in the queue', async (t) => {
  const w = world(t, (r) => (r.query.wait ? silence() : found(['v'], { ETag: '"1"' })), { ...ONE, maxCalls: 1 });
  const watch = w.bucket.watch('k');
  await w.run(watch.next());
  const pending = watch.next();
  await w.run(pause(10).then(() => w.bucket.get('k', { timeoutMs: 10 })));
  await w.run(watch.return());
  assert.equal((await pending).done, true);
});

test('a destroyed stream ends the request of its loop', async (t) => {
  for (const open of [(b) => b.watch('k'), (b) => b.changes(), (b) => b.keys(), (b) => b.entries()]) {
    for (const error of [undefined, new Error('the reader has failed')]) {
      await t.test(async (t) => {
        const w = world(t, silence, ONE);
        const stream = Readable.from(open(w.bucket)).on('error', () => {}).resume();
        setTimeout(() => stream.destroy(error), 100);
        await w.run(new Promise((resolve) => stream.on('close', resolve)));
        assert.deepEqual([w.now(), w.requests.map((r) => r.signal.aborted), w.timers.size], [100, [true], 0]);
      });
    }
  }
});
