// The ends of a catch-up, of a dropped bucket's feed and of a range delete.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Forbidden } from '../src/index.js';
import { URLS, answer, problemOf, world } from './world.js';

/** The script has the status and the body of each answer. */
const scripted = (t, script) => world(t, (r) => answer(...script[r.nth]), { urls: [URLS[0]] });

const page = (cursor, fields) => [200, { changes: [], cursor, ...fields }];
const more = (cursor, until) => page(cursor, { more: true, until });
const refusal = (status, type, fields) => [status, { ...problemOf(status, type), ...fields }];
const NO_FEED = refusal(409, 'no-feed');
const ENDED = refusal(410, 'start-over');
const DROPPED = refusal(410, 'start-over', { detail: 'gone', cause: 'dropped' });
const NO_UNTIL = refusal(400, 'parameter', { parameter: 'until' });

// Each follower begins at the cursor A, and the last answer ends its loop.
for (const [name, { script, requests, pages, errors = 0 }] of Object.entries({
  'only the first catch-up sends the latest token': {
    script: [more('B', '1'), more('C', '2'), page('D', { more: true, caught_up: true, moving: true }), more('E', '3'), NO_FEED],
    requests: ['A', 'B1', 'C2', 'D', 'E'],
    pages: ['B more', 'C more', 'D more caughtUp moving', 'E more'],
  },
  'the token outlasts failures and a page of an older node': {
    script: [more('B', '1'), ...Array(7).fill(refusal(503, 'not-ready')), more('C'), page('D'), NO_FEED],
    requests: ['A', ...Array(8).fill('B1'), 'C1', 'D'],
    pages: ['B more', 'C more', 'D caughtUp'],
    errors: 1,
  },
  'an older node refuses the token': {
    script: [more('B', '1'), NO_UNTIL, more('C', '2'), NO_UNTIL, NO_UNTIL],
    requests: ['A', 'B1', 'B', 'C2', 'C'],
    pages: ['B more', 'C more'],
  },
  'a start-over drops the token and keeps the copy': {
    script: [more('B', '1'), ENDED, NO_FEED],
    requests: ['A', 'B1', ''],
    pages: ['B more'],
  },
  'a reset begins another catch-up': {
    script: [page('B'), ENDED, more('C', '1'), NO_FEED],
    requests: ['A', 'B', '', 'C1'],
    pages: ['B caughtUp', 'C reset more start-over'],
  },
  'a drop empties the copy': {
    script: [DROPPED, NO_FEED],
    requests: ['A', ''],
    pages: ['A reset caughtUp dropped gone'],
  },
  'the feed is back after a drop': {
    script: [more('B', '1'), DROPPED, more('C', '2'), NO_FEED],
    requests: ['A', 'B1', '', 'C2'],
    pages: ['B more', 'B reset caughtUp dropped gone', 'C reset more gone'],
  },
})) {
  test(name, async (t) => {
    const w = scripted(t, script);
    const onError = t.mock.fn();
    const seen = [];
    async function follow() {
      for await (const p of w.bucket.changes({ cursor: 'A', onError })) {
        const flags = ['reset', 'more', 'caughtUp', 'complete', 'moving', 'dropped'].filter((flag) => p[flag] !== false);
        seen.push([p.cursor, ...flags, p.reason].join(' ').trim());
      }
    }
    await assert.rejects(w.run(follow()), (error) => error.problem?.status === script.at(-1)[0]);
    assert.deepEqual(w.requests.map(({ query }) => [query.cursor, query.until].join('')), requests);
    assert.deepEqual([seen, onError.mock.callCount()], [pages, errors]);
  });
}

const INCOMPLETE = [
  [202, { deleted: 1, next: 'a1', incomplete: true, missing: ['n3', 'n2'] }],
  [202, { deleted: 2, next: 'a3', incomplete: true, missing: ['n3', 'n1'] }],
  [200, { deleted: 4 }],
];

test('onIncomplete gets all missing members of a range delete once', async (t) => {
  const warn = t.mock.method(console, 'warn', () => {});
  const w = scripted(t, [...INCOMPLETE, ...INCOMPLETE]);
  const calls = [];
  assert.equal(await w.run(w.bucket.deleteRange({ prefix: 'a', onIncomplete: (names) => calls.push(names) })), 7);
  assert.deepEqual([calls, warn.mock.callCount()], [[['n1', 'n2', 'n3']], 0]);
  await assert.rejects(w.run(w.bucket.deleteRange({ prefix: 'a', onIncomplete: () => Promise.reject(new Error('mine')) })), /mine/);
});

test('without onIncomplete, one warning names the members', async (t) => {
  const warn = t.mock.method(console, 'warn', () => {});
  const w = scripted(t, [...INCOMPLETE, [200, { deleted: 7, incomplete: true }]]);
  for (const [i, names] of ['n1, n2, n3', 'some members'].entries()) {
    assert.equal(await w.run(w.bucket.deleteRange({ prefix: 'a' })), 7);
    assert.equal(warn.mock.callCount(), i + 1);
    assert.match(warn.mock.calls[i].arguments[0], new RegExp(`keys may stay.*${names}.*repeat the call`));
  }
});

test('a complete or failed range delete reports nothing', async (t) => {
  const w = scripted(t, [INCOMPLETE[2], INCOMPLETE[0], refusal(403, 'forbidden')]);
  const options = { prefix: 'a', onIncomplete: t.mock.fn() };
  await w.run(w.bucket.deleteRange(options));
  await assert.rejects(w.run(w.bucket.deleteRange(options)), (error) => error.cause instanceof Forbidden);
  assert.equal(options.onIncomplete.mock.callCount(), 0);
});

test('a wrong onIncomplete deletes nothing', async (t) => {
  const w = scripted(t, INCOMPLETE);
  await assert.rejects(w.run(w.bucket.deleteRange({ prefix: 'a', onIncomplete: true })), /onIncomplete is no function/);
  assert.equal(w.requests.length, 0);
});
