import assert from 'node:assert/strict';
import { test } from 'node:test';
import { OutcomeUnknown, PreconditionFailed, Session } from '../src/index.js';
import { URLS, absent, answer, broken, problem, problemOf, stored, strong, valueOf, world } from './world.js';

const ONE = { urls: [URLS[0]] };
const [EARLY, LATE] = ['2030-01-01T00:00:00.001Z', '2030-01-02T00:00:00.002Z'];
const holding = (values, headers) => answer(200, { context: 'seen', values: values.map((v) => ({ ...valueOf('1'), ...v })) }, headers);
const expiring = (...times) => holding(times.map((expires) => ({ expires })));
const refusal = (parameter) => ({ ...problemOf(400, 'parameter'), parameter });
const failedLine = (problem) => answer(200, [{ status: problem.status, problem }]);
const storedLine = () => answer(200, [{ status: 200, etag: '"new"', context: 'after' }]);
const keeping = (w, more) => w.run(w.bucket.update('k', () => 'v', { keepTtl: true, ...more }));
const scripted = (t, ...answers) => world(t, (r) => answers[r.nth] ?? broken(), ONE);

test('keepTtl writes the latest expiry, and retries as a put does', async (t) => {
  const w = scripted(t, expiring(EARLY, LATE), failedLine(problemOf(504, 'timeout', 'indeterminate')), storedLine());
  const written = await keeping(w, { w: 3, ttlMs: 5 });
  assert.deepEqual(written, { etag: '"new"', context: 'after', siblings: 0, fence: undefined, degraded: false });
  const [, first, second] = w.requests;
  assert.deepEqual([JSON.parse(first.body).expires, JSON.parse(first.body).context], [LATE, 'seen']);
  assert.deepEqual([second.body, second.query], [first.body, { w: '3', returnbody: 'true', since: '0' }]);
});

test('a sibling without an expiry makes it a normal put', async (t) => {
  const w = scripted(t, expiring(EARLY, undefined), stored());
  await keeping(w, { ttlMs: 5 });
  assert.deepEqual(w.requests[1].query, { ttl: '5ms' });
});

test('a value that expires during its update does not return', async (t) => {
  const w = scripted(t, expiring(EARLY), failedLine(refusal('expires')), absent(), answer(400, refusal('keepttl')), stored());
  await w.run(w.bucket.update('k', (siblings) => `${siblings.length} siblings`, { keepTtl: true }));
  assert.deepEqual([w.requests[4].body, w.requests[4].query], ['0 siblings', {}]);
});

test('an expiry after a lost answer leaves the outcome unknown', async (t) => {
  const w = scripted(t, expiring(EARLY), undefined, failedLine(refusal('expires')));
  await assert.rejects(keeping(w), (e) => e instanceof OutcomeUnknown && w.requests[1].body.includes(e.idempotencyKey));
  assert.equal(w.requests.length, 3);
});

test('a session covers an update that keeps the expiry', async (t) => {
  const reading = (ETag) => [expiring(EARLY), storedLine(), holding([{}], { ETag, 'Dunlin-Session': 'k=1' })];
  const w = scripted(t, ...reading('"new"'), ...reading('"old"'));
  for (const want of ['k=1', 'all=1 k=1']) {
    const session = new Session();
    await keeping(w, { session });
    assert.equal(String(session), want);
  }
});

test('update labels only JSON as JSON, and can keep the encoding', async (t) => {
  const json = 'application/ld+json; charset=utf-8';
  const w = world(t, (r) => (r.method === 'GET' ? holding([{ content_type: json, content_encoding: 'gzip' }]) : stored()), ONE);
  const packed = new Uint8Array([31, 139]);
  for (const [value, options, type, encoding] of [
    ['paid', {}, 'text/plain; charset=utf-8'],
    ['"paid"', {}, json],
    [packed, {}, 'application/octet-stream'],
    [packed, { keepEncoding: true }, json, 'gzip'],
    [packed, { keepEncoding: true, contentEncoding: 'br' }, json, 'br'],
    [{ json: 1 }, { keepEncoding: true }, 'application/json'],
  ]) {
    await w.run(w.bucket.update('k', () => value, options));
    const { headers } = w.requests.at(-1);
    assert.deepEqual([headers['Content-Type'], headers['Content-Encoding']], [type, encoding]);
  }
  await assert.rejects(w.run(w.bucket.update('k', () => 'paid', { contentType: 'application/json' })), TypeError);
  assert.equal(w.requests.at(-1).method, 'GET');
});

test('an error of merge ends the update', async (t) => {
  const w = scripted(t, holding([{}], strong(1)));
  await assert.rejects(w.run(w.bucket.update('k', () => Promise.reject(new PreconditionFailed('sold out')))), /sold out/);
});

test('touch does not bring back a key that was deleted after its read', async (t) => {
  const w = scripted(t, holding([{}], { ETag: '"a"' }), problem(412, 'precondition'), absent());
  assert.equal(await w.run(w.bucket.touch('k', 1000)), false);
  assert.equal(w.requests[1].headers['If-Match'], '"a"');
});
