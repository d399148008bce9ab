// The recipes of the manual, on the nodes of DUNLIN_URL. Each run uses new buckets.
/* eslint-env node */

import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { test } from 'node:test';
import { gunzipSync, gzipSync } from 'node:zlib';
import * as source from '../src/index.js';

const installed = process.env.DUNLIN_JAVASCRIPT; // a directory in which npm has installed the package
const dunlin = installed ? createRequire(resolve(installed, 'index.js'))('dunlindb') : source;
const { Dunlin, Locked, OutcomeUnknown, PreconditionFailed, Session } = dunlin;

const db = new Dunlin(process.env.DUNLIN_URL);
const HOUR = 3600000;
const STRONG = { consistency: 'strong' };
const LWW = { conflict: 'lww' };

const recipe = (name, run) => test(name, { timeout: 90000 }, run);
const together = (n, call) => Promise.all(Array.from({ length: n }, (_, i) => call(i)));
const succeeds = (write) => write.then(() => true, (error) => (error instanceof PreconditionFailed ? false : Promise.reject(error)));
const expiryOf = async (bucket, key) => (await bucket.get(key)).value.expires;

async function newBucket(properties) {
  const name = `js-${randomUUID()}`;
  await db.configure(name, properties);
  return db.bucket(name);
}

async function all(items) {
  const list = [];
  for await (const item of items) list.push(item);
  return list;
}

recipe('types: a counter, a set and a document', async () => {
  const [views, tags, profiles] = await Promise.all(['counter', 'set', 'document'].map((type) => newBucket({ type })));
  for (let i = 0; i < 2; i++) assert.equal(await views.add('home', 5, { idempotencyKey: 'visit-17' }), 5);
  await tags.changeSet('shoe', { add: ['red', 'old'] });
  await tags.changeSet('shoe', { add: ['blue'], remove: ['old'] });
  assert.deepEqual((await tags.get('shoe')).json(), ['blue', 'red']);
  await profiles.patch('ann', { name: 'Ann', fax: '123' });
  assert.deepEqual((await profiles.patch('ann', { fax: null }, { returnBody: true })).entry.json(), { name: 'Ann' });
});

recipe('types: a rate limiter with Retry-After', async () => {
  for (const properties of [{ type: 'counter' }, STRONG]) {
    const limits = await newBucket(properties);
    const hit = () => limits.count('ann', 1, { ttlMs: HOUR, keepTtl: true });
    const { expires } = await hit();
    await db.batch([{ op: 'add', bucket: limits.name, key: 'ann', n: 1, keepTtl: true }]);
    assert.deepEqual(await hit(), { count: 3, expires });
    const retryAfter = Math.ceil((expires - Date.now()) / 1000);
    assert.ok(retryAfter > 0 && retryAfter <= 3601);
  }
});

recipe('types: a login that expires', async () => {
  const logins = await newBucket({ type: 'document', ttl: '30m' });
  await logins.put('f3a9', { json: { user: 'ann' } });
  const expires = await expiryOf(logins, 'f3a9');
  const { entry } = await logins.patch('f3a9', { page: '/cart' }, { ifMatch: '*', keepTtl: true, returnBody: true });
  assert.deepEqual([entry.json(), entry.value.expires], [{ page: '/cart', user: 'ann' }, expires]);
  const renew = () => succeeds(logins.patch('f3a9', {}, { ifMatch: '*' }));
  const logOut = () => succeeds(logins.delete('f3a9', { ifMatch: '*' }));
  assert.deepEqual([await renew(), await logOut(), await renew(), await logOut()], [true, true, false, false]);
});

recipe('strong: several buckets are set up at once, and again', async () => {
  assert.equal(await db.ready(), true);
  for (const { name } of await together(3, () => newBucket(STRONG))) {
    assert.deepEqual(await db.configure(name, STRONG), await db.properties(name));
    await db.bucket(name, { strong: true }).put('k', 'v');
  }
});

recipe('strong: a transfer', async () => {
  const bank = await newBucket(STRONG);
  await bank.put('ledger', { json: { ann: 100, bob: 20 } }, { ifAbsent: true });
  await together(5, () => bank.update('ledger', ([old]) => ({ json: { ann: old.json().ann - 10, bob: old.json().bob + 10 } })));
  assert.deepEqual((await bank.get('ledger')).json(), { ann: 50, bob: 70 });
});

recipe('strong: a stock', async () => {
  const stock = await newBucket(STRONG);
  await stock.put('apples', '5');
  assert.equal((await together(8, () => succeeds(stock.add('apples', -1, { min: 0 })))).filter(Boolean).length, 5);
});

recipe('strong: a write with an unknown outcome is repeated', async () => {
  const stock = await newBucket(STRONG);
  const abort = new AbortController();
  async function loseAnswer(url, init) {
    const response = await fetch(url, init);
    if (init.method === 'POST' && response.ok) abort.abort();
    abort.signal.throwIfAborted();
    return response;
  }
  const unlucky = new Dunlin(process.env.DUNLIN_URL, { fetch: loseAnswer }).bucket(stock.name);
  const error = await unlucky.add('apples', 3, { signal: abort.signal }).catch((error) => error);
  assert.ok(error instanceof OutcomeUnknown);
  assert.equal(await stock.add('apples', 3, { idempotencyKey: error.idempotencyKey, since: error.since }), 3);
});

recipe('locks: an election, in which each leader has a higher fence', async () => {
  const locks = await newBucket(STRONG);
  let highest = 0;
  await together(4, (i) => locks.withLock('leader', async ({ fence }) => {
    assert.ok(fence > highest);
    highest = fence;
    assert.deepEqual(await locks.holder('leader'), { name: `candidate ${i}`, fence });
    await assert.rejects(locks.withLock('leader', assert.fail, { wait: false }), Locked);
  }, { holder: `candidate ${i}` }));
  assert.equal(await locks.holder('leader'), null);
});

recipe('locks: a job runs once in each period', async () => {
  const locks = await newBucket(STRONG);
  const period = `${new Date().toISOString().slice(0, 13)}:00:00Z`;
  let runs = 0;
  await together(3, () => locks.withLock('report', async () => {
    if (await succeeds(locks.put(`report@${period}`, 'started', { ifAbsent: true, ttlMs: 25 * HOUR }))) runs++;
  }));
  assert.equal(runs, 1);
});

recipe('modelling: a time series', async () => {
  const inbox = await newBucket(LWW);
  const day = (n) => `ann/2026-12-${n}T09:00Z`;
  await together(5, (i) => inbox.put(day(22 + i), 'hello'));
  assert.deepEqual(await all(inbox.keys({ prefix: 'ann/', reverse: true, limit: 3, pageSize: 2 })), [26, 25, 24].map(day));
  assert.deepEqual(await all(inbox.keys({ after: 'ann/2026-12-23', before: 'ann/2026-12-25' })), [23, 24].map(day));
  assert.equal(await inbox.deleteRange({ prefix: 'ann/', before: 'ann/2026-12-24' }), 2);
});

recipe('modelling: an index', async () => {
  const [byCity, users] = await together(2, () => newBucket(LWW));
  for (const [name, city] of [['ann', 'oslo'], ['bob', 'oslo'], ['bob', 'porto']]) {
    await byCity.put(`${city}/${name}`, '');
    await users.put(name, { json: { name, city } });
  }
  const listed = await all(byCity.keys({ prefix: 'oslo/' }));
  const results = await db.batch(listed.map((key) => ({ op: 'get', bucket: users.name, key: key.split('/')[1] })));
  assert.deepEqual(results.map(({ entry }) => entry.json()).filter(({ city }) => city === 'oslo'), [{ name: 'ann', city: 'oslo' }]);
});

recipe('modelling: a large set', async () => {
  const followers = await newBucket(LWW);
  await together(1000, (i) => followers.put(`ann/${i}`, ''));
  await followers.delete('ann/7');
  assert.deepEqual([await followers.get('ann/7'), (await all(followers.keys({ prefix: 'ann/' }))).length], [null, 999]);
});

recipe('sessions: one for each user', async () => {
  const { name } = await newBucket({ r: 1, w: 1 });
  await together(20, async (i) => {
    const key = `user${i}`;
    const first = new Session();
    await db.bucket(name, { session: first }).put(key, 'one', { ttlMs: HOUR });
    const cookie = String(first);
    assert.notEqual(cookie, 'new');

    const session = new Session(cookie);
    const comments = db.bucket(name, { session });
    await comments.update(key, ([old]) => `${old.text()} two`, { keepTtl: true });
    assert.equal((await comments.get(key)).text(), 'one two');
  });
});

recipe('sessions: the node chooses r', async () => {
  const comments = await newBucket({});
  await comments.put('k', 'v', { w: 'all' });
  assert.equal((await comments.get('k', { maxStalenessMs: 200 })).text(), 'v');
});

/** Applies pages to a copy until a condition holds, and returns the cursor. */
async function follow(pages, copy, done) {
  for await (const page of pages) {
    if (page.reset) copy.clear();
    for (const { key, entry } of page.changes) {
      if (entry) copy.set(key, entry.text());
      else copy.delete(key);
    }
    if (!page.more && done()) return page.cursor;
  }
}

recipe('changes: a copy resumes at its cursor', async ({ signal }) => {
  const shop = await newBucket({ changes: '48h' });
  const copy = new Map();
  await shop.put('ann', 'tea');
  const cursor = await follow(shop.changes({ signal }), copy, () => copy.has('ann'));
  await shop.delete('ann');
  await shop.put('bob', 'plums');
  await follow(shop.changes({ cursor, signal }), copy, () => copy.has('bob') && !copy.has('ann'));
  assert.deepEqual([...copy], [['bob', 'plums']]);
});

recipe('changes: service discovery', async ({ signal }) => {
  const services = await newBucket({ changes: '2h', ...LWW });
  const live = new Map();
  await together(2, (i) => services.put(`api/${i}`, `host${i}:8080`, { ttlMs: HOUR }));
  const cursor = await follow(services.changes({ prefix: 'api/', signal }), live, () => live.size === 2);
  await services.touch('api/0', 100); // its last sign of life
  await follow(services.changes({ prefix: 'api/', cursor, signal }), live, () => live.size === 1);
  assert.deepEqual([...live.values()], ['host1:8080']);
});

recipe('update keeps the expiry and touch sets it, in every kind of bucket', async () => {
  const kinds = [[{}, 1], [LWW, 1], [STRONG, 1], [{ type: 'counter' }, 1], [{ type: 'set' }, ['a']], [{ type: 'document' }, { a: 1 }]];
  for (const [properties, json] of kinds) {
    const bucket = await newBucket(properties);
    assert.equal(await bucket.touch('k', HOUR), false);
    await bucket.update('k', () => ({ json }), { keepTtl: true, ttlMs: HOUR });
    const expires = await expiryOf(bucket, 'k');
    const { etag } = await bucket.update('k', () => ({ json }), { keepTtl: true, ttlMs: 5 * HOUR });
    assert.deepEqual(await expiryOf(bucket, 'k'), expires);
    if (!properties.type) assert.equal(etag, (await bucket.get('k')).etag);
    assert.equal(await bucket.touch('k', 2 * HOUR), true);
    assert.ok((await expiryOf(bucket, 'k')) > expires);
    assert.deepEqual((await bucket.get('k')).json(), json);
  }
});

recipe('update and touch keep a packed value readable', async () => {
  const pages = await newBucket({});
  await pages.put('k', gzipSync('1'), { contentType: 'application/json', contentEncoding: 'gzip', ttlMs: HOUR });
  await pages.update('k', ([old]) => gzipSync(`${gunzipSync(old.bytes())}2`), { keepTtl: true, keepEncoding: true });
  await pages.touch('k', HOUR);
  const { value } = await pages.get('k');
  assert.deepEqual([String(gunzipSync(value.bytes())), value.contentType, value.contentEncoding], ['12', 'application/json', 'gzip']);
});

recipe('results with a fence pass JSON.stringify', async () => {
  const bucket = await newBucket(STRONG);
  const [{ written }] = await db.batch([{ op: 'put', bucket: bucket.name, key: 'k', value: 'v' }]);
  const locked = await bucket.withLock('lock', async (lock) => [lock, await bucket.holder('lock')]);
  for (const result of [written, await bucket.put('k', 'v'), await bucket.get('k'), ...locked]) {
    assert.equal(BigInt(JSON.parse(JSON.stringify(result)).fence), result.fence);
  }
});
