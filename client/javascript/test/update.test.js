import assert from 'node:assert/strict';
import { test } from 'node:test';
import { OutcomeUnknown, PreconditionFailed } from '../src/index.js';
import { URLS, absent, answer, broken, problem, problemOf, stored, strong, valueOf, world } from './world.js';

const ONE = { urls: [URLS[0]] };
const [EARLY, LATE] = ['2030-01-01T00:00:00.001Z', '2030-01-02T00:00:00.002Z'];
const holding = (values, headers) => answer(200, { context: 'seen', values: values.map((v) => ({ ...valueOf('1'), ...v })) }, headers);
const expiring = (...times) => holding(times.map((expires) => ({ expires })), { Date: 'Tue, 01 Jan 2030 00:00:05 GMT' });
const refusal = (parameter) => ({ ...problemOf(400, 'parameter'), parameter });
const keeping = (w, more) => w.run(w.bucket.update('k', () => 'v', { keepTtl: true, ...more }));
const scripted = (t, ...answers) => world(t, (r) => answers[r.nth] ?? broken(), ONE);

test('keepTtl writes the latest expiry, and retries as a put does', async (t) => {
  const w = scripted(t, expiring(EARLY, LATE), undefined, stored());
  await keeping(w, { w: 3, ttlMs: 5 });
  assert.deepEqual(w.requests[2].query, { w: '3', expires: LATE, since: '0' });
});

test('a sibling without an expiry makes it a normal put', async (t) => {
  const w = scripted(t, expiring(EARLY, undefined), stored());
  await keeping(w, { ttlMs: 5 });
  assert.deepEqual(w.requests[1].query, { ttl: '5ms' });
});

test("after a refused expiry, the value gets the time that is left by the node's clock", async (t) => {
  const w = scripted(t, ...[EARLY, LATE].flatMap((time) => [expiring(time), answer(400, refusal('expires')), stored()]));
  await keeping(w);
  await keeping(w);
  assert.equal(w.requests[2].query.ttl, '1ms');
  assert.equal(Math.round(parseInt(w.requests[5].query.ttl) / 60000), 24 * 60);
});

test('an expiry after a lost answer leaves the outcome unknown', async (t) => {
  const w = scripted(t, expiring(EARLY), undefined, answer(400, refusal('expires')));
  await assert.rejects(keeping(w), OutcomeUnknown);
  assert.equal(w.requests.length, 3);
});

test('update reads again if others have filled the key with siblings', async (t) => {
  const w = scripted(t, holding([{}]), problem(409, 'too-many-siblings'), holding([{}, {}]), stored());
  await w.run(w.bucket.update('k', (siblings) => String(siblings.length)));
  assert.equal(w.requests[3].body, '2');
});

test('update labels only JSON as JSON, and can keep the encoding', async (t) => {
  const json = 'application/ld+json; charset=utf-8';
  const w = world(t, (r) => (r.method === 'GET' ? holding([{ content_type: json, content_encoding: 'gzip' }]) : stored()), ONE);
  const packed = new Uint8Array([31, 139]);
  for (const [value, options, type, encoding] of [
    ['paid', {}, 'text/plain; charset=utf-8'],
    ['"paid"', {}, json],
    ['{}\r\n\r\n[2]', {}, json],
    ['{}\n{}\n', { contentType: 'application/json' }, 'application/json'],
    ['{}\n{', {}, 'text/plain; charset=utf-8'],
    ['1 2', {}, 'text/plain; charset=utf-8'],
    ['', {}, 'text/plain; charset=utf-8'],
    ['', { contentType: 'application/json' }, 'application/json'],
    [packed, {}, 'application/octet-stream'],
    [packed, { keepEncoding: true }, json, 'gzip'],
    [packed, { keepEncoding: true, contentEncoding: 'br' }, json, 'br'],
    [{ json: 1 }, { keepEncoding: true }, 'application/json'],
    ['paid', { contentEncoding: 'identity' }, 'text/plain; charset=utf-8'],
    ['"paid"', { contentEncoding: 'Identity', keepEncoding: true }, json],
    [packed, { contentEncoding: 'identity', keepEncoding: true }, 'application/octet-stream'],
    [{ json: 1 }, { contentEncoding: 'identity' }, 'application/json'],
    ['MQ==', { contentEncoding: 'base64' }, json, 'base64'],
  ]) {
    await w.run(w.bucket.update('k', () => value, options));
    const { headers } = w.requests.at(-1);
    assert.deepEqual([headers['Content-Type'], headers['Content-Encoding']], [type, encoding]);
  }
  await assert.rejects(w.run(w.bucket.update('k', () => 'paid', { contentType: 'application/json' })), TypeError);
  assert.equal(w.requests.at(-1).method, 'GET');
});

test('update refuses a result that cannot have the stated type or encoding', async (t) => {
  const w = world(t, (r) => (r.method === 'GET' ? holding([{}]) : stored()), ONE);
  for (const [value, options] of [
    [{ json: 1 }, { contentEncoding: 'gzip' }],
    ['text', { contentEncoding: 'GZIP' }],
    ['paid', { contentEncoding: 'identity', contentType: 'application/json' }],
  ]) {
    await assert.rejects(w.run(w.bucket.update('k', () => value, options)), TypeError);
  }
  assert.ok(w.requests.every((r) => r.method === 'GET'));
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
