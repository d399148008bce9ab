// The one sentence on top of each page.

import { root } from './api.js';
import { cluster, owners, regional, ringMembers, silent, stale } from './cluster.js';
import { age, clock, list, number, percent, quote } from './format.js';
import { farRegions, lagsTooMuch } from './regions.js';

/** @typedef {import('./cluster.js').Member} Member */
/** @typedef {{tone: import('./dom.js').Tone, sentence: string, advice?: string, command?: string, others?: Member[]}} Verdict  others: the consoles to link to */

const CLOCK_LIMIT = 2; // seconds
const LINKED = 6; // other consoles

/** @type {Record<string, string>} What to know about the first cause of under-replication. */
const REPLICATION_ADVICE = {
  few_members: 'The cluster has fewer members than N. Add members, and follow the change:',
  copying: 'A change is making more copies. Follow it:',
  filling: 'A member is being filled. Follow it:',
  damaged: 'A member has lost writes, and gets them from the others. Follow it:',
  hints: 'Some writes wait as hints for their replicas. Follow their delivery:',
  uncompared: 'A member may have missed writes, and compares its data. Follow it:',
};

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
 * What to do about members that do not answer. A node that reaches no majority cannot tell their death from its own isolation.
 * @param {Member[]} down
 */
function memberHelp(down) {
  if (2 * down.length >= owners().length) {
    return { advice: `${cluster.node} itself may be cut off. Check the links and the nodes:`, command: dunlin('status') };
  }
  return {
    advice: `Check that ${down.length > 1 ? 'they run' : 'it runs'} and can be reached. If ${down[0].name} is lost for good, replace it or plan its removal:`,
    command: dunlin(`plan remove ${quote(down[0].name)}`),
  };
}

/**
 * @param {Member[]} down
 * @param {Member[]} unready
 * @returns {Verdict}
 */
function outage(down, unready) {
  const since = down.every((m) => m.silent_since) && down.map((m) => m.silent_since).sort().pop(); // true of them all
  const { lost, left } = splitRegions(down);
  const who = [...lost, ...down.filter((m) => !lost.includes(m.region ?? '')).map((m) => m.name)];
  const several = who.length > 1;
  const fact = `${list(who)} ${since ? `${several ? 'have' : 'has'} not answered since ${clock(since)}` : `${several ? 'do' : 'does'} not answer`}`;
  const help = lost.length ? regionHelp(lost) : memberHelp(down);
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

/** @type {Record<string, string>} The sicknesses that a member reports, in a few words. */
export const SICKNESSES = {
  disk_stalled: 'disk stalled', disk_failing: 'disk failing', clock_contradicted: 'wrong clock', clock_disputed: 'clock disputed',
};

/** @param {Member} m */
export const hasSickDisk = (m) => m.sickness?.some((s) => s.startsWith('disk_')) ?? false;

/**
 * @param {Member[]} sick
 * @returns {Verdict}
 */
function sickDisks(sick) {
  const how = sick.some((m) => m.sickness?.includes('disk_failing')) ? 'failing' : 'stalled';
  const around = sick.every((m) => m.ready === false) ? 'Requests go to the other members first. ' : '';
  return {
    tone: 'bad', sentence: `${sick.length > 1 ? 'The disks' : 'The disk'} of ${names(sick)} ${sick.length > 1 ? 'are' : 'is'} ${how}.`,
    advice: `${around}Check the disk, and stop no other member meanwhile:`, command: dunlin('status'),
  };
}

/**
 * The members whose clocks are further from the median than `dunlin status` allows.
 * @param {Member[]} members
 */
function wrongClocks(members) {
  const offsets = members.flatMap((m) => m.clock_offset_seconds ?? []).sort((a, b) => a - b);
  const median = offsets[offsets.length >> 1];
  return members.filter((m) => Math.abs((m.clock_offset_seconds ?? median) - median) > CLOCK_LIMIT);
}

/**
 * The page has no report from its own node.
 * @returns {Verdict}
 */
function cutOff() {
  if (cluster.barred) return { tone: 'bad', sentence: 'A proxy does not let this page through.', advice: 'Its login may have ended. Reload the page.' };
  const node = cluster.node || 'The node';
  const others = owners().filter((m) => m.name !== cluster.node && m.addresses?.http)
    .sort((a, b) => Number(silent(a)) - Number(silent(b))).slice(0, LINKED);
  return {
    tone: 'bad', others,
    sentence: cluster.refusal ? `${node} refuses this page with ${cluster.refusal}.` : `${node} has not answered this page since ${clock(cluster.heard)}.`,
    advice: `${cluster.node ? 'The figures below are from before. ' : ''}${others.length ? 'Open the console of another node:' : 'The page keeps asking.'}`,
  };
}

/**
 * The verdict on members that all answer, and report no trouble. It is good only if no change runs, and all data is known to be replicated.
 * @param {Member[]} all
 * @returns {Verdict}
 */
function allAnswer(all) {
  const answer = all.length > 1 ? `All ${all.length} members answer` : 'The only member answers';
  const watch = dunlin('status --watch');
  const lacking = cluster.replication?.underreplicated_partitions;
  const tone = lacking ? 'warn' : lacking === 0 ? 'good' : 'plain';
  const lack = lacking ? ` ${number(lacking)} ${lacking > 1 ? 'partitions are' : 'partition is'} under-replicated.` : '';
  const moving = all.find((m) => m.state !== 'member');
  if (moving || all.some((m) => m.transfers?.changing)) {
    const change = moving ? `${moving.name} is ${moving.state}` : 'partitions are moving';
    return { tone: lacking ? 'warn' : 'plain', sentence: `${answer}; ${change}.${lack}`, advice: 'Follow the change:', command: watch };
  }
  if (lacking) return { tone, sentence: `${answer}.${lack}`, advice: REPLICATION_ADVICE[cluster.replication?.causes?.[0].reason ?? ''], command: watch };
  const failing = all.filter((m) => m.vitals?.errors);
  if (failing.length) return { tone: 'warn', sentence: `${answer}. Some requests failed on ${names(failing)} in the last ten seconds.` };
  const unknown = farRegions().filter((r) => r.lag_seconds === undefined).map((r) => r.name);
  if (unknown.length) return { tone: 'plain', sentence: `${answer}; the lag of ${list(unknown)} is not known yet.` };
  if (lacking === 0) return { tone, sentence: `${answer}. All data is replicated.` };
  return { tone, sentence: `${answer}.`, advice: cluster.whole ? 'Not all of them report on replication.' : 'Your token may not read the state of replication.' };
}

/** @returns {Verdict} */
export function verdict() {
  if (cluster.status < 0) return { tone: 'plain', sentence: 'Asking the cluster…' };
  if (cluster.status === 401) return { tone: 'plain', sentence: 'This cluster requires a token.' };
  if (stale()) return cutOff();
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
  if (all.some(hasSickDisk)) return sickDisks(all.filter(hasSickDisk));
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
  return allAnswer(all);
}
