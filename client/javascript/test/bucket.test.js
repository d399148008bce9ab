import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DunlinError, OutcomeUnknown, Session, Siblings, Unavailable } from '../src/index.js';
import { URLS, absent, answer, broken, found, problem, problemOf, stored, strong, valueOf, world } from './world.js';

const ONE = { urls: [URLS[0]] };
const inTurn = (...answers) => (r) => answers[r.nth];
const join = (siblings) => siblings.map((s) => s.text()).join('+') || 'first';

test('a missing cookie begins a new session', () => {
  assert.deepEqual([null, undefined, ''].map((text) => String(new Session(text))), ['new', 'new', 'new']);
});

test('bad input is refused before anything is sent', async (t) => {
  const { db, bucket, requests, run } = world(t, () => stored());
  for (const call of [
    () => bucket.put('', 'v'),
    () => bucket.put(7, 'v'),
    () => bucket.put('\ud800', 'v'),
    () => bucket.put('k', '\ud800'),
    () => bucket.put('k', { name: 'ann' }),
    () => bucket.put('k', { json: undefined }),
    () => bucket.put('k', 'v', { ttl: 5 }),
    () => bucket.put('k', 'v', { ttlMs: 0 }),
    () => bucket.put('k', 'v', { ifMatch: '' }),
    () => bucket.put('k', 'v', { ifMatch: null }),
    () => bucket.put('k', 'v', { contentType: 'a\nb' }),
    () => bucket.put('..', 'v', { ifMatch: '"1"' }),
    () => bucket.get('k', { timeoutMs: '5s' }),
    () => bucket.add('k', 0.5),
    () => bucket.patch('k', { a: NaN }),
    () => bucket.withLock('k', () => {}, { ttlMs: 30 }),
    async () => db.bucket('a/b'),
    () => db.batch([{ op: 'put', bucket: 'b', key: 'k', value: 'v', ifMatch: '"1"' }]),
    () => db.batch([{ op: 'put', bucket: 'b', key: 'k', value: 'v' }, { op: 'put', bucket: 'b', key: 'l', value: 'v', context: 'c' }]),
  ]) {
    await assert.rejects(run(call()), (e) => e instanceof TypeError || e instanceof RangeError, String(call));
  }
  assert.equal(requests.length, 0);
});

test('only a put without context or condition replaces', async (t) => {
  const w = world(t, () => stored(), ONE);
  for (const options of [{}, { context: '' }, { context: 'c' }, { ifAbsent: true }, { ifMatch: '"1"' }]) await w.run(w.bucket.put('k', 'v', options));
  assert.deepEqual(w.requests.map((r) => r.query.replace), ['true', undefined, undefined, undefined, undefined]);
});

test('one value of several is an error, and only a node can say that a key is absent', async (t) => {
  const foreign = (status) => new Response('{"message":"a gateway"}', { status, headers: { 'Content-Type': 'application/json' } });
  const w = world(t, inTurn(found(['a', 'b']), absent(), foreign(404), foreign(200)), ONE);
  const entry = await w.run(w.bucket.get('k'));
  assert.throws(() => entry.text(), Siblings);
  assert.equal(await w.run(w.bucket.get('k')), null);
  await assert.rejects(w.run(w.bucket.get('k')), DunlinError);
  await assert.rejects(w.run(w.bucket.get('k')), DunlinError);
});

test('update merges again when others have written meanwhile', async (t) => {
  const w = world(t, inTurn(absent(), stored({ 'Dunlin-Siblings': '2' }), found(['first', 'other']), stored()), ONE);
  await w.run(w.bucket.update('k', join));
  const [, first, , second] = w.requests;
  assert.deepEqual([first.query, second.query, second.body], [{}, {}, 'first+other']);
  assert.deepEqual([second.headers['Dunlin-Context'], second.headers['Content-Type']], ['seen', 'text/plain']);
});

test('an update that has stored its value does not fail', async (t) => {
  const w = world(t, (r) => [absent(), stored({ 'Dunlin-Siblings': '2' })][r.nth] ?? problem(503, 'not-ready'), ONE);
  assert.equal((await w.run(w.bucket.update('k', join))).siblings, 2);
});

test('update is a compare-and-set in a strong bucket', async (t) => {
  const none = absent({ 'Dunlin-Consistency': 'strong' });
  const w = world(t, inTurn(none, problem(412, 'precondition'), found(['a'], { ...strong(4), ETag: 'W/"4-object"' }), stored()), ONE);
  await w.run(w.bucket.update('k', join));
  assert.deepEqual([w.requests[1].headers['If-None-Match'], w.requests[3].headers['If-Match']], ['*', '"4"']);
});

test('a batch repeats its failed lines at a spare node', async (t) => {
  const failed = (outcome) => ({ status: 504, problem: problemOf(504, 'timeout', outcome) });
  const w = world(t, inTurn(
    answer(200, [{ status: 204 }, failed('indeterminate'), { status: 200, ...valueOf('old') }, failed('indeterminate')]),
    answer(200, [{ status: 200, ...valueOf('5') }, { status: 200, ...valueOf('5') }, failed('none')]),
  ));
  const on = (key, op, more) => ({ bucket: 'b', key, op, ...more });
  const results = await w.run(w.db.batch([on('a', 'delete'), on('b', 'add', { n: 5 }), on('b', 'get'), on('c', 'delete')]));
  const [first, second] = w.requests;
  assert.deepEqual([second.node, second.query.since, second.body], ['n2', '0', first.body.slice(first.body.indexOf('\n') + 1)]);
  assert.deepEqual([results[1].count, results[2].entry.text()], [5, '5']);
  assert.ok(results[3].error instanceof OutcomeUnknown);
});

test('a batch that writes a key twice is sent once', async (t) => {
  const w = world(t, () => broken());
  const operations = [{ op: 'put', bucket: 'b', key: 'k', value: 'v' }, { op: 'delete', bucket: 'b', key: new Uint8Array([107]) }];
  await assert.rejects(w.run(w.db.batch(operations)), OutcomeUnknown);
  assert.equal(w.requests.length, 1);
});

test('a short answer to a batch leaves the rest unknown', async (t) => {
  const w = world(t, () => answer(200, [{ status: 204 }]), ONE);
  const results = await w.run(w.db.batch(['a', 'b'].map((key) => ({ op: 'delete', bucket: 'b', key }))));
  assert.deepEqual(results.map((r) => r.error?.name), [undefined, 'OutcomeUnknown']);
});

test('a watch yields only news, and outlasts failures', async (t) => {
  const tag = (n) => ({ ETag: `"${n}-object"` });
  const failures = Array.from({ length: 5 }, () => problem(503, 'not-ready'));
  const w = world(t, inTurn(absent(), absent(), found(['a'], tag(1)), answer(304), ...failures, found(['a'], tag(1)), absent()), ONE);
  const errors = [];
  const watch = w.bucket.watch('k', { onError: (e) => errors.push(e) });
  const next = async () => (await w.run(watch.next())).value?.text() ?? null;
  assert.deepEqual([await next(), await next(), await next()], [null, 'a', null]);
  assert.ok(errors.length === 1 && errors[0] instanceof Unavailable);
  assert.deepEqual([w.requests[3].headers['If-None-Match'], w.requests[3].query.wait], ['"1-object"', '30000ms']);
});

test('a feed carries its cursor, drops repeats, and lists anew when the cursor has ended', async (t) => {
  const event = { key: 'k', etag: '"1"', ...valueOf('v') };
  const w = world(t, inTurn(
    answer(200, { changes: [event], cursor: 'A', more: true }),
    answer(200, { changes: [event, { key: '/w==', key_encoding: 'base64', deleted: true }], cursor: 'B', complete: true }),
    problem(410, 'start-over'),
    answer(200, { changes: [event], cursor: 'C', more: true }),
  ), ONE);
  const feed = w.bucket.changes();
  assert.equal((await w.run(feed.next())).value.changes[0].entry.text(), 'v');
  assert.deepEqual((await w.run(feed.next())).value.changes, [{ key: new Uint8Array([255]), entry: null }]);
  const { reset, reason, changes } = (await w.run(feed.next())).value;
  assert.deepEqual([reset, reason, changes.length], [true, 'start-over', 1]);
  assert.deepEqual(w.requests.map(({ query }) => [query.cursor, query.wait].join()), [',', 'A,', 'B,30000ms', ',']);
});

test('a session keeps what concurrent answers have added', () => {
  const session = new Session('a=1 b=1');
  session.learn('a=1 b=1', 'a=1 b=1 c=1');
  session.learn('a=1 b=1', 'a=1 b=2');
  assert.equal(String(session), 'a=1 c=1 b=2');
  session.learn('new', Array.from({ length: 300 }, (_, i) => `k${i}=1`).join(' '));
  assert.match(String(session), /^all=1 k100=1 /);
});

test('a write has a UUID with the time of its first attempt, and says if it was degraded', async (t) => {
  const { bucket, requests, run } = world(t, (r) => (r.nth === 0 ? broken() : stored({ 'Dunlin-Degraded': 'yes' })));
  const before = Date.now();
  assert.equal((await run(bucket.put('k', 'v'))).degraded, true);
  const key = requests[0].headers['Idempotency-Key'];
  assert.match(key, /^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/);
  const time = parseInt(key.slice(0, 13).replace('-', ''), 16);
  assert.ok(before <= time && time <= Date.now());
  assert.deepEqual(requests.map((r) => [r.headers['Idempotency-Key'], r.query.since]), [[key, undefined], [key, '0']]);
});

test('a handle gives its defaults to the calls that take them, and warns once of others', async (t) => {
  const warn = t.mock.method(console, 'warn', () => {});
  const w = world(t, (r) => (r.method === 'GET' ? absent() : stored()), ONE);
  w.db.bucket('b', { ttl: 1 });
  const bucket = w.db.bucket('b', { ttl: 1, ttlMs: 5, w: 3, maxStalenessMs: 200 });
  await w.run(Promise.all([bucket.get('k'), bucket.get('k', { r: 2 }), bucket.put('k', 'v', { w: 1 }), bucket.delete('k')]));
  const want = [{ max_staleness: '200ms' }, { r: '2' }, { w: '1', ttl: '5ms', replace: 'true' }, { w: '3' }];
  assert.deepEqual([w.requests.map((r) => r.query), warn.mock.callCount()], [want, 1]);
});

test('configure asks until the change is in effect, or names the missing members', async (t) => {
  const pending = () => answer(202, { bucket: 'b', missing: ['n3'] });
  const w = world(t, (r) => [problem(409, 'membership'), pending(), answer(200, { bucket: 'b', type: 'set' })][r.nth] ?? pending(), ONE);
  assert.equal((await w.run(w.db.configure('b', { type: 'set' }))).type, 'set');
  await assert.rejects(w.run(w.db.configure('b', { type: 'set' })), { name: 'OutcomeUnknown', message: /n3 did not confirm/ });
});

test('ready needs one good node', async (t) => {
  const w = world(t, assert.fail, { probe: (r) => (r.nth === 2 ? answer(200, {}) : problem(503, 'not-ready')) });
  assert.deepEqual([await w.run(w.db.ready()), await w.run(w.db.ready())], [true, false]);
});
