// Nodes that are functions, and a clock that runs only when nothing else does.
/* eslint-env node */

import { Dunlin } from '../src/index.js';

const realSetImmediate = setImmediate;

export const URLS = ['http://n1', 'http://n2', 'http://n3'];

export function answer(status, json, headers = {}) {
  const type = Array.isArray(json) ? 'application/x-ndjson' : 'application/json';
  const body = json === undefined ? null : [json].flat().map((line) => `${JSON.stringify(line)}\n`).join('');
  return new Response(body, { status, headers: { 'Dunlin-Node': 'n', 'Content-Type': type, ...headers } });
}

export const problemOf = (status, type, outcome = 'none') => ({ status, type: `urn:dunlin:problem:${type}`, detail: type, outcome });
export const problem = (status, type, outcome, headers) => answer(status, problemOf(status, type, outcome), headers);
export const stored = (headers) => answer(204, undefined, headers);
export const absent = (headers) => answer(404, { ...problemOf(404, 'absent'), context: '', values: [] }, headers);
export const valueOf = (value) => ({ value, encoding: 'utf-8', content_type: 'text/plain', modified: '2026-01-01T00:00:00Z' });
export const found = (texts, headers) => answer(200, { context: 'seen', values: texts.map(valueOf) }, headers);
export const strong = (version) => ({ 'Dunlin-Consistency': 'strong', ETag: `"${version}"`, 'Dunlin-Fence': '1' });
export const silence = () => new Promise(() => {});
export const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
export const broken = (cause = new Error('other side closed')) => Promise.reject(new TypeError('fetch failed', { cause }));

/**
 * Makes a client whose requests go to serve, and its probes to probe. A request has node, method, path, query, headers, body,
 * signal, at and nth, which counts from 0. block lets time pass in which no timer runs.
 */
export function world(t, serve, { urls = URLS, probe = () => answer(200, {}), ...options } = {}) {
  let time = 0;
  const timers = new Set();
  t.mock.method(performance, 'now', () => time);
  t.mock.method(global, 'setTimeout', (action, ms) => {
    const timer = { action, at: time + Math.max(ms, 1) };
    timers.add(timer);
    return timer;
  });
  t.mock.method(global, 'clearTimeout', (timer) => timers.delete(timer));

  const requests = [];
  const probes = [];
  function fetch(url, { method, headers, body, signal }) {
    const { host, pathname, searchParams } = new URL(url);
    const log = pathname === '/readyz' ? probes : requests;
    const request = {
      node: host, method, path: pathname, query: Object.fromEntries(searchParams), headers, body: body && Buffer.from(body).toString(),
      signal, at: time, nth: log.length,
    };
    log.push(request);
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      signal.addEventListener('abort', () => reject(signal.reason));
      Promise.resolve((log === probes ? probe : serve)(request)).then(resolve, reject);
    });
  }

  /** Lets time pass until the promise is settled. */
  async function run(promise) {
    let settled = false;
    promise.then(() => {}, () => {}).then(() => (settled = true));
    for (;;) {
      await new Promise(realSetImmediate);
      if (settled) return promise;
      const [next] = [...timers].sort((a, b) => a.at - b.at);
      if (!next || time > 3600000) throw new Error('the call hangs');
      timers.delete(next);
      time = Math.max(time, next.at);
      next.action();
    }
  }

  const db = new Dunlin(urls, { ...options, fetch });
  return { db, bucket: db.bucket('b'), run, requests, probes, timers, now: () => time, block: (ms) => (time += ms) };
}
