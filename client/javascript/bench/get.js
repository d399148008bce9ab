// Usage: node bench/get.js URL [DIRECTORY]
// Measures this process's CPU for a small get, beside the bare transports. DIRECTORY has another copy of the package.
// The candidates take turns, and each ratio is the median over the rounds, so other load on the machine affects them alike.
/* eslint-env node */

import http from 'node:http';
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Dunlin } from '../src/index.js';

const ROUNDS = 7;
const CALLS = 2000;
const AT_ONCE = [1, 16, 200];

const median = (numbers) => [...numbers].sort((a, b) => a - b)[numbers.length >> 1];

async function candidatesOf(url, directory) {
  const key = `${url}/kv/bench/small`;
  const headers = { Accept: 'application/vnd.dunlin.object+json' };
  const agent = new http.Agent({ keepAlive: true });
  const getter = (db) => async () => (await db.bucket('bench').get('small')).text();
  const candidates = {
    'this client': getter(new Dunlin(url)),
    'this client, option fetch': getter(new Dunlin(url, { fetch })),
    'bare node:http': () => new Promise((done, fail) => {
      http.get(key, { agent, headers }, (response) => response.on('end', done).resume()).on('error', fail);
    }),
    'bare fetch': async () => (await fetch(key, { headers })).text(),
  };
  if (directory) {
    const other = await import(pathToFileURL(resolve(directory, 'src/index.js')));
    candidates['the other copy'] = getter(new other.Dunlin(url));
  }
  return Object.entries(candidates);
}

/** Returns the microseconds of CPU for one call. */
async function measure(get, atOnce) {
  const before = process.cpuUsage();
  await Promise.all(Array.from({ length: atOnce }, async () => {
    for (let i = 0; i < CALLS / atOnce; i++) await get();
  }));
  const { user, system } = process.cpuUsage(before);
  return (user + system) / CALLS;
}

async function main(url, directory) {
  await new Dunlin(url).bucket('bench').put('small', 'x'.repeat(100), { ttlMs: 3600000 });
  const candidates = await candidatesOf(url, directory);
  for (const [, get] of candidates) await measure(get, 16); // warms the compiler up
  for (const atOnce of AT_ONCE) {
    const costs = candidates.map(() => []);
    for (let round = 0; round < ROUNDS; round++) {
      for (const [i, [, get]] of candidates.entries()) costs[i].push(await measure(get, atOnce));
    }
    console.log(`${`${atOnce} at once`.padEnd(28)}µs of CPU  this client / that`);
    candidates.forEach(([name], i) => {
      const ratio = median(costs[i].map((cost, round) => costs[0][round] / cost));
      console.log(`  ${name.padEnd(26)}${median(costs[i]).toFixed(0).padStart(9)}  ${ratio.toFixed(2)}`);
    });
  }
}

if (process.argv.length < 3) {
  console.error('usage: node bench/get.js URL [DIRECTORY]');
  process.exit(2);
}
main(...process.argv.slice(2));
