// The state of the cluster, which all pages share.

import { reason, request } from './api.js';

/** @typedef {{time: string, requests: number, errors: number, p99_ms: number, disk_free: number, disk_total: number, hints: number}} Sample */
/**
 * @typedef {object} Transfers
 * @property {boolean} changing
 * @property {string[]} waiting_for
 * @property {string[]} from
 * @property {number} partitions_to_fill
 * @property {number} partitions_filled
 * @property {number} partitions_to_drop
 * @property {number} bytes
 * @property {number} bytes_per_second
 * @property {number} remaining_seconds
 */
/**
 * A member has the fields from `ready` on only if the user may read the cluster.
 * @typedef {object} Member
 * @property {string} id
 * @property {string} name
 * @property {{http: string, rpc: string, gossip: string}} [addresses]
 * @property {number} weight
 * @property {string} zone
 * @property {string} [region]
 * @property {string} state
 * @property {boolean} alive
 * @property {number} partitions
 * @property {string} [silent_since]
 * @property {boolean | null} [ready]
 * @property {string} [reason]
 * @property {string[]} [degraded]
 * @property {string[]} [sickness]
 * @property {string} [version]
 * @property {string} [access]
 * @property {number} [clock_offset_seconds]
 * @property {string} [started]
 * @property {Sample} [vitals]
 * @property {Transfers} [transfers]
 * @property {number} [keys]
 * @property {number} [data_bytes]
 * @property {number} [rtt_ms]
 */
/** @typedef {{epoch: number, n: number, partitions: number, members: {id: string}[], owners: number[][]}} Ring */
/**
 * A region, as the answering node sees it. The own region has no lag, nor has one without copies, or one whose lag is unknown.
 * @typedef {{name: string, copies: number, members: number, alive: number, lag_seconds?: number, lag_peer?: string}} Region
 */

export const cluster = {
  /** The status of the last answer; 0: none came; -1: nothing was asked yet. */
  status: -1,
  /** The node's words, if it refused the last request. */
  refusal: '',
  /** A proxy refused the last request, or sent its login page. */
  barred: false,
  /** When the node last answered, in Unix milliseconds. */
  heard: Date.now(),
  /** The node that answers. */
  node: '',
  /** The user may read the reports of the members. */
  whole: true,
  /** @type {import('./pages/data.js').Replication | undefined} */
  replication: undefined,
  /** @type {import('./healing.js').Healing | undefined} */
  healing: undefined,
  /** @type {string | undefined} When the last complete backup began. */
  lastBackup: undefined,
  /** @type {Member[]} */
  members: [],
  /** The region of the node that answers; empty in a cluster without regions. */
  region: '',
  /** @type {Region[]} */
  regions: [],
  /** @type {Ring | null} */
  ring: null,
};

const changes = new EventTarget();

/**
 * Calls a function now, and after each answer.
 * @param {() => void} f
 * @param {AbortSignal} [signal]
 */
export function follow(f, signal) {
  changes.addEventListener('change', f, { signal });
  f();
}

/** The last request failed, so all that the page knows is from before. */
export const stale = () => cluster.status !== 200;

/**
 * Takes note that the node gave no report. It counts as silent, unless a proxy has answered in its place and wants a login.
 * @param {import('./api.js').Answer} answer
 */
function failed(answer) {
  const ofNode = answer.headers.get('Content-Type')?.startsWith('application/problem+json');
  cluster.barred = !ofNode && answer.status > 0 && answer.status < 500;
  cluster.status = ofNode ? answer.status : 0;
  cluster.refusal = ofNode ? reason(answer) : '';
  cluster.replication = undefined;
  cluster.healing = undefined;
  const own = cluster.members.find((m) => m.name === cluster.node);
  if (own) Object.assign(own, { ready: null, vitals: undefined, silent_since: new Date(cluster.heard).toISOString() });
}

/** Asks the node once. */
export async function poll() {
  const ask = (/** @type {string} */ path) => request(path, { limit: 5000 });
  let answer = await ask(cluster.whole ? 'cluster/overview' : 'cluster/members');
  if (answer.status === 403 && answer.json && cluster.whole) {
    cluster.whole = false;
    answer = await ask('cluster/members');
  }
  if (answer.ok && answer.json?.members) {
    const { members, replication, healing, last_backup: lastBackup, region = '', regions = [], epoch } = answer.json;
    Object.assign(cluster, { status: 200, heard: Date.now(), node: answer.headers.get('Dunlin-Node') });
    Object.assign(cluster, { members, replication, healing, lastBackup, region, regions });
    if (cluster.whole && epoch && cluster.ring?.epoch !== epoch) {
      const ring = await ask('cluster/ring');
      cluster.ring = ring.ok ? ring.json : null;
    }
  } else failed(answer);
  changes.dispatchEvent(new Event('change'));
}

/**
 * The address of a member's own console, if the member has published one.
 * @param {Member} m
 */
export function consoleOf(m) {
  const address = m.addresses?.http;
  return address && `${address.startsWith('https://') ? '' : 'http://'}${address}/console/`;
}

/** The nodes that own partitions, or are about to. */
export const owners = () => cluster.members.filter((m) => ['member', 'joining', 'leaving'].includes(m.state));

/** The members are in several regions. */
export const regional = () => new Set(owners().map((m) => m.region)).size > 1;

/**
 * The region of a member.
 * @param {string} name
 */
export const regionOf = (name) => cluster.members.find((m) => m.name === name)?.region ?? '';

/**
 * The members of the ring, as the cluster knows them now.
 * @param {Ring} ring
 */
export const ringMembers = (ring) => ring.members.map(({ id }) => cluster.members.find((m) => m.id === id));

/**
 * Gossip takes seconds to declare a node dead. A node that gives no report counts as silent before that.
 * @param {Member} m
 */
export const silent = (m) => !m.alive || m.ready === null;

/**
 * The CSS class with a node's colour.
 * @param {string} name
 */
export const colour = (name) => `c${Math.max(cluster.members.findIndex((m) => m.name === name), 0) % 8}`;
