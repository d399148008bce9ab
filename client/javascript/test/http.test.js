// The transports, on real connections to a server in this process.
/* eslint-env node */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import http from 'node:http';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { gzipSync } from 'node:zlib';
import { Dunlin, OutcomeUnknown, Unavailable } from '../src/index.js';
import { valueOf } from './world.js';

const HEADERS = { 'Content-Type': 'application/json', 'Dunlin-Node': 'n' };
const PACKED = { ...HEADERS, 'Content-Encoding': 'gzip' };
const respond = (response, text = 'v') => response.writeHead(200, HEADERS).end(JSON.stringify({ values: [valueOf(text)] }));

async function listen(t, serve = (response) => respond(response)) {
  const requests = [];
  const sockets = [];
  const server = http.createServer({ keepAliveTimeout: 0 }, (request, response) => serve(response, requests.push(request) - 1));
  await once(server.on('connection', (socket) => sockets.push(socket)).listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${server.address().port}`;
  const db = new Dunlin(url);
  return { server, url, requests, sockets, db, bucket: db.bucket('b') };
}

test('connections are bounded, kept, and shared by clients', async (t) => {
  const { url, sockets } = await listen(t);
  for (let round = 0; round < 2; round++) {
    const bucket = new Dunlin(url, { maxCalls: 10 }).bucket('b');
    await Promise.all(Array.from({ length: 100 }, () => bucket.put('k', 'v')));
  }
  assert.equal(sockets.length, 10);
});

test('a request has its prefix and trimmed headers, and a long answer arrives whole', async (t) => {
  const long = '€'.repeat(200000);
  const { url, requests } = await listen(t, (response) => respond(response, long));
  const bucket = new Dunlin(`${url}/db/`, { token: 't' }).bucket('b');
  await bucket.delete('a b', { idempotencyKey: 'id \n' });
  const [{ url: path, headers }] = requests;
  assert.deepEqual([path, headers.authorization, headers['idempotency-key']], ['/db/kv/b/a%20b', 'Bearer t', 'id']);
  assert.ok((await bucket.get('k')).text() === long);
});

test('kept connections that the node has closed cost one retry, and no blame', async (t) => {
  const { db, bucket, requests, sockets } = await listen(t);
  await Promise.all(Array.from({ length: 10 }, () => bucket.get('k')));
  sockets.forEach((socket) => socket.destroy());
  await bucket.delete('k');
  assert.deepEqual([requests.at(-1).url, db.caller.pool.nodes[0].failed], ['/kv/b/k?since=0', -Infinity]);
});

test('an abort resets the connection of a write', async (t) => {
  const { server, bucket } = await listen(t, () => {});
  const abort = new AbortController();
  const failed = assert.rejects(bucket.put('k', 'v', { signal: abort.signal }), OutcomeUnknown);
  await once(server, 'request');
  abort.abort();
  const [error] = await once(server, 'clientError');
  assert.equal(error.code, 'ECONNRESET');
  await failed;
});

test('a write whose handshake fails is not unknown', async (t) => {
  const { url } = await listen(t);
  const { setTimeout } = global;
  t.mock.method(global, 'setTimeout', (action, ms) => setTimeout(action, ms < 1500 ? 0 : ms)); // skips the pauses between attempts
  for (const options of [{}, { fetch }]) {
    await assert.rejects(new Dunlin(url.replace('http', 'https'), options).bucket('b').put('k', 'v'), Unavailable);
  }
});

test('an answer that is cut off is no answer', async (t) => {
  const { db } = await listen(t, (response) => response.writeHead(200, HEADERS).write('[]', () => response.destroy()));
  const operation = { op: 'delete', bucket: 'b', key: 'k' };
  await assert.rejects(db.batch([operation, operation]), OutcomeUnknown);
});

test('a proxy may compress an answer and mark its ETag, and a packed value stays packed', async (t) => {
  const stored = gzipSync('v');
  const body = gzipSync(JSON.stringify({ values: [{ value: stored.toString('base64'), encoding: 'base64', content_encoding: 'gzip' }] }));
  for (const ETag of ['"5-object"', 'W/"5-object"', '"5-object-gzip"']) {
    const { bucket, requests } = await listen(t, (response) => {
      response.writeHead(200, { ...PACKED, ETag }).write(body.subarray(0, 20), () => response.end(body.subarray(20)));
    });
    const { value, etag } = await bucket.get('k');
    assert.equal(requests[0].headers['accept-encoding'], 'gzip');
    assert.deepEqual([Buffer.from(value.bytes()), value.contentEncoding, etag], [stored, 'gzip', '"5"']);
  }
});

test('a batch asks for no compression, which would hide its progress', async (t) => {
  const { db, requests } = await listen(t, (response) => {
    response.writeHead(200, { ...HEADERS, 'Content-Type': 'application/x-ndjson' }).end('{"status":204}\n');
  });
  await db.batch([{ op: 'delete', bucket: 'b', key: 'k' }]);
  assert.equal(requests[0].headers['accept-encoding'], undefined);
});

test('an answer without a body may name gzip', async (t) => {
  const { bucket, requests } = await listen(t, (response) => response.writeHead(204, PACKED).end());
  await bucket.put('k', 'v');
  assert.equal(requests.length, 1);
});

test('gzip that is cut off or damaged is no answer, even in a whole HTTP message', async (t) => {
  const whole = gzipSync('{"status":204}\n'.repeat(2));
  const bodies = [whole, whole.subarray(0, -1), whole.subarray(0, 12), Buffer.from(whole).fill(0, whole.length - 8)];
  const { url } = await listen(t, (response, i) => {
    response.writeHead(200, { ...PACKED, 'Content-Type': 'application/x-ndjson' }).end(bodies[i]);
  });
  const batch = () => new Dunlin(url).batch(Array(2).fill({ op: 'delete', bucket: 'b', key: 'k' }));
  assert.equal((await batch()).length, 2);
  for (let i = 1; i < bodies.length; i++) await assert.rejects(batch(), OutcomeUnknown);
});

test('a program that replaces fetch or its dispatcher still gets the requests', async (t) => {
  const { url, bucket, requests } = await listen(t);
  const usesFetch = () => bucket.get('k').then(() => 'sec-fetch-mode' in requests.at(-1).headers);
  await (await fetch(url)).text(); // makes the default dispatcher
  assert.equal(await usesFetch(), false);

  const key = Symbol.for('undici.globalDispatcher.1');
  const { fetch: realFetch, [key]: realAgent } = global;
  for (const change of [{ fetch: (...args) => realFetch(...args) }, { [key]: new realAgent.constructor({ connect: { ca: [] } }) }]) {
    Object.assign(global, change);
    assert.equal(await usesFetch().finally(() => Object.assign(global, { fetch: realFetch, [key]: realAgent })), true);
  }
});

test('the option tls is refused where it cannot work, and is not shown', () => {
  assert.throws(() => new Dunlin('n1', { tls: {} }), /https/);
  assert.throws(() => new Dunlin('https://n1', { tls: {}, fetch }), /fetch/);
  assert.throws(() => new Dunlin('https://n1', { tls: { cert: 'keys/ada.crt' } }), /PEM/);
  assert.ok(!inspect(new Dunlin('https://n1', { tls: { passphrase: 'secret' } }), { depth: null }).includes('secret'));
});
