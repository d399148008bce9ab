// Runs the calls of the scenarios that all clients share. internal/proof/clients/DESIGN.md has the protocol.
/* eslint-env node */

import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { pathToFileURL } from 'node:url';
import { isUtf8 } from 'node:buffer';
import { once } from 'node:events';
import { inspect } from 'node:util';
import { parse, stringify } from '../src/json.js';

const installed = process.env.DUNLIN_JAVASCRIPT; // a directory in which npm has installed the package
const source = installed ? pathToFileURL(createRequire(resolve(installed, 'index.js')).resolve('dunlindb')) : '../src/index.js';

const clients = new Map();
const aborts = new Map();

const send = (line) => process.stdout.write(`${JSON.stringify(line)}\n`);
const bytes = (text = '') => Buffer.from(text, 'base64');
const base64 = (data) => Buffer.from(data).toString('base64');
const keyOf = (text) => (isUtf8(bytes(text)) ? bytes(text).toString() : bytes(text));

const entryOf = (entry) => ({
  etag: entry?.etag,
  context: entry?.context,
  values: entry?.siblings.map((v) => ({ value: base64(v.bytes()), type: v.contentType, encoding: v.contentEncoding, expires: Boolean(v.expires) })),
});

function failureOf(dunlin, error, signal) {
  const kinds = [
    ['unknown', error instanceof dunlin.OutcomeUnknown],
    ['lock_lost', error instanceof dunlin.LockLost],
    ['precondition', error instanceof dunlin.PreconditionFailed],
    ['forbidden', error instanceof dunlin.Forbidden],
    ['cancelled', error === signal?.reason],
    ['unavailable', error instanceof dunlin.Unavailable],
    ['other', true],
  ];
  return { kind: kinds.find(([, fits]) => fits)[0], message: inspect(error, { depth: null }) };
}

async function run(dunlin, o, signal) {
  const db = clients.get(o.client);
  const bucket = o.bucket && db.bucket(o.bucket);
  const key = keyOf(o.key);
  const call = { timeoutMs: o.timeout_ms };
  const event = (line) => send({ id: o.id, event: true, ...line });
  switch (o.op) {
    case 'open':
      clients.set(o.client, new dunlin.Dunlin(o.urls, { token: o.token, session: o.session && new dunlin.Session() }));
      return {};
    case 'close':
      return db.close();
    case 'cancel':
      return aborts.get(o.target)?.abort();
    case 'get':
      return entryOf(await bucket.get(key, { ...call, r: o.r }));
    case 'put': {
      const content = { contentType: o.type, contentEncoding: o.encoding, ttlMs: o.ttl_ms };
      const conditions = { context: o.context, ifMatch: o.if_match, ifAbsent: o.if_absent };
      const { etag, degraded } = await bucket.put(key, bytes(o.value), { ...call, ...content, ...conditions, w: o.w });
      return { etag, degraded };
    }
    case 'delete':
      return bucket.delete(key, { ...call, ifMatch: o.if_match });
    case 'update': {
      const lines = (siblings) => [bytes(o.value).toString(), ...siblings.map((s) => s.text())].flatMap((text) => text.split('\n'));
      await bucket.update(key, (siblings) => [...new Set(lines(siblings))].sort().join('\n'), call);
      return {};
    }
    case 'add':
      return { count: String(await bucket.add(key, BigInt(o.n ?? 0), call)) };
    case 'change_set':
      return bucket.changeSet(key, { add: o.add, remove: o.remove }, call);
    case 'patch':
      return bucket.patch(key, parse(o.json), call);
    case 'put_json':
      await bucket.put(key, { json: parse(o.json) }, call);
      return {};
    case 'get_json':
      return { json: stringify((await bucket.get(key, call))?.json() ?? null) };
    case 'keys': {
      const keys = [];
      for await (const k of bucket.keys({ ...call, prefix: o.prefix, reverse: o.reverse, pageSize: o.page })) keys.push(base64(k));
      return { keys };
    }
    case 'batch': {
      const operations = o.ops.map(({ op, bucket, key, value, n }) => (
        { op, bucket, key: keyOf(key), value: op === 'put' ? bytes(value) : undefined, n: n && BigInt(n) }));
      const results = (await db.batch(operations, call)).map((r) => (
        r.error ? { error: failureOf(dunlin, r.error) } : { ...entryOf(r.entry), degraded: r.written?.degraded }));
      return { results };
    }
    case 'watch':
      for await (const entry of bucket.watch(key, { signal })) event(entryOf(entry));
      return {};
    case 'changes':
      for await (const { cursor, changes } of bucket.changes({ cursor: o.cursor, signal })) {
        event({ cursor, changes: changes.map((change) => ({ key: base64(change.key), ...entryOf(change.entry) })) });
      }
      return {};
    case 'lock':
      return bucket.withLock(key, async (lock) => {
        event({ fence: String(lock.fence) });
        if (!lock.signal.aborted) await once(lock.signal, 'abort');
      }, { ...call, ttlMs: o.ttl_ms, signal });
    default:
      throw new Error(`unknown op ${o.op}`);
  }
}

import(source).then((dunlin) => createInterface({ input: process.stdin }).on('line', async (line) => {
  const order = JSON.parse(line);
  const abort = new AbortController();
  aborts.set(order.id, abort);
  const result = await run(dunlin, order, abort.signal).catch((error) => ({ error: failureOf(dunlin, error, abort.signal) }));
  aborts.delete(order.id);
  send({ id: order.id, ...result });
}));
