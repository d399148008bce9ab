// The one sentence on top of each page.

import { root } from './api.js';
import { cluster, owners, regional, ringMembers, silent } from './cluster.js';
import { age, clock, list, percent, quote } from './format.js';
import { farRegions, lagsTooMuch } from './regions.js';

/** @typedef {import('./cluster.js').Member} Member */
/** @typedef {{tone: import('./dom.js').Tone, sentence: string, advice?: string, command?: string}} Verdict */

const CLOCK_LIMIT = 2; // seconds

/** @param {string} words */
export const dunlin = (words) => `dunlin ${words} --url ${quote(root.href.replace(/\/$/, ''))}`;

/** @param {Member[]} members */
const names = (members) => list(members.map((m) => m.name));

/**
 * The share of the partitions that have no majority of primaries among the other members.
 * @param {import('./cluster.js').Ring} ring
 * @param {Member[]} away
 * @param {string} [region]  count only its primaries, if it has any
 */
function withoutMajority(ring, away, region) {
  const members = ringMembers(ring);
  const gone = members.map((m) => m && away.includes(m));
  return ring.owners.filter((all) => {
    const near = all.filter((i) => members[i]?.region === region);
    const counted = near.length ? near : all;
    return 2 * counted.filter((i) => !gone[i]).length <= counted.length;
  }).length / ring.owners.length;
}

/**
 * The regions of which no member answers, and the others.
 * @param {Member[]} down
 */
function splitRegions(down) {
  const all = regional() ? [...new Set(owners().map((m) => m.region ?? ''))].sort() : [];
  const lost = all.filter((region) => owners().every((m) => m.region !== region || down.includes(m)));
  return { lost, left: all.filter((region) => !lost.includes(region)) };
}

/**
 * What to know about regions that do not answer.
 * @param {string[]} lost
 */
function regionHelp(lost) {
  const lags = farRegions().filter((r) => lost.includes(r.name)).map((r) => r.lag_seconds ?? Infinity);
  const [they, lag] = [lost.length > 1 ? 'They' : 'It', Math.max(...lags)];
  const lacks = `${they} may lack ${lag < Infinity ? `the writes of the last ${age(lag)}` : 'writes'}, and will catch up. `;
  return { advice: `${lags.length ? lacks : ''}Check the links and the nodes:`, command: dunlin('status') };
}

/**
 * @param {Member[]} down
 * @param {Member[]} unready
 * @returns {Verdict}
 */
function outage(down, unready) {
  const [since] = down.flatMap((m) => m.silent_since ?? []).sort();
  const { lost, left } = splitRegions(down);
  const who = [...lost, ...down.filter((m) => !lost.includes(m.region ?? '')).map((m) => m.name)];
  const fact = `${list(who)} ${who.length > 1 ? 'do' : 'does'} not answer${since ? ` since ${clock(since)}` : ''}`;
  const help = lost.length ? regionHelp(lost) : {
    advice: `Start ${down.length > 1 ? 'them' : 'it'} again. If ${down[0].name} is lost for good, plan its removal:`,
    command: dunlin(`plan remove ${quote(down[0].name)}`),
  };
  if (!cluster.ring) return { tone: 'warn', sentence: `${fact}.`, ...help };
  for (const region of left.length ? left : [undefined]) {
    const share = withoutMajority(cluster.ring, [...down, ...unready], region);
    const keys = `${share < 1 ? `${percent(share)} of the` : 'all'} keys`;
    if (share > 0) return { tone: 'bad', sentence: `${fact}; ${keys} lack a majority of their replicas${region ? ` in ${region}` : ''}.`, ...help };
  }
  const full = owners().filter(isFull);
  if (full.length) return { tone: 'bad', sentence: `${fact}, and the disk of ${names(full)} is full.`, ...help };
  return { tone: 'warn', sentence: `${fact}; ${lost.length ? `local reads and writes go on in ${list(left)}` : 'reads and writes go on'}.`, ...help };
}

/** @param {Member} m */
export const isFull = (m) => m.degraded?.some((line) => line.startsWith('disk full')) ?? false;

/**
 * The members whose clocks are further from the median than `dunlin status` allows.
 * @param {Member[]} members
 */
function wrongClocks(members) {
  const offsets = members.flatMap((m) => m.clock_offset_seconds ?? []).sort((a, b) => a - b);
  const median = offsets[offsets.length >> 1];
  return members.filter((m) => Math.abs((m.clock_offset_seconds ?? median) - median) > CLOCK_LIMIT);
}

/** @returns {Verdict} */
export function verdict() {
  if (cluster.status < 0) return { tone: 'plain', sentence: 'Asking the cluster…' };
  if (cluster.status === 401) return { tone: 'plain', sentence: 'This cluster requires a token.' };
  if (cluster.status !== 200) {
    return {
      tone: 'bad', sentence: `${cluster.node || 'The node'} does not answer this page since ${clock(cluster.heard)}.`,
      advice: 'The figures below are from before. Open the console of another node.',
    };
  }
  const all = owners();
  const down = all.filter(silent);
  const unready = all.filter((m) => m.alive && m.ready === false);
  const full = all.filter(isFull);
  const degraded = all.find((m) => m.degraded?.length);
  const status = dunlin('status');
  if (!all.length) return { tone: 'warn', sentence: `${cluster.node} belongs to no cluster yet.`, advice: 'See what it waits for:', command: status };
  if (down.length) return outage(down, unready);
  if (full.length) {
    return {
      tone: 'bad', sentence: `${names(full)} ${full.length > 1 ? 'refuse values; their disks are' : 'refuses values; its disk is'} full.`,
      advice: 'Free some space, delete keys, or add a member. See how much is missing:', command: status,
    };
  }
  if (unready.length) return { tone: 'warn', sentence: `${names(unready)} ${unready.length > 1 ? 'are' : 'is'} not ready: ${unready[0].reason}.`, command: status };
  if (degraded) return { tone: 'warn', sentence: `${degraded.name} reports: ${degraded.degraded?.[0]}.`, command: status };
  const behind = farRegions().find(lagsTooMuch);
  if (behind) {
    return {
      tone: 'warn', sentence: `${behind.name} may lack the writes of the last ${age(behind.lag_seconds ?? 0)}.`,
      advice: behind.lag_peer && `${behind.lag_peer} is furthest behind. Check its disk and its links:`, command: status,
    };
  }
  const wrong = wrongClocks(all);
  if (wrong.length) return { tone: 'warn', sentence: `The clock of ${names(wrong)} differs from the others.`, advice: 'Run NTP on all machines. See by how much:', command: status };
  const answer = all.length > 1 ? `All ${all.length} members answer` : 'The only member answers';
  const moving = all.filter((m) => m.state !== 'member');
  if (!moving.length && !all.some((m) => m.transfers?.changing)) {
    const unknown = farRegions().filter((r) => r.lag_seconds === undefined).map((r) => r.name);
    return unknown.length ? { tone: 'plain', sentence: `${answer}; the lag of ${list(unknown)} is not known yet.` } : { tone: 'good', sentence: `${answer}.` };
  }
  const change = moving.length ? `${moving[0].name} is ${moving[0].state}` : 'partitions are moving';
  return { tone: 'good', sentence: `${answer}; ${change}.`, advice: 'Follow the change:', command: dunlin('status --watch') };
}
