// What each member holds, and whether all data is on all its replicas.

import { nodeName } from '../chart.js';
import { cluster, follow, owners } from '../cluster.js';
import { badge, card, h, refresh, table } from '../dom.js';
import { bytes, duration, list, number } from '../format.js';

/**
 * @typedef {object} Replication
 * @property {number | null} underreplicated_partitions
 * @property {number} partitions
 * @property {{reason: string, nodes: string[], partitions: number}[]} [causes]
 * @property {string[]} [older]
 */

/** @type {Record<string, string>} The names of the nodes follow. */
const CAUSES = {
  silent: 'no answer from',
  not_ready: 'no service on',
  disk_full: 'a full disk on',
  copying: 'more copies are being made',
  filling: 'being filled on',
  damaged: 'damage on',
  hints: 'hints wait on',
  uncompared: 'not yet compared by',
  few_members: 'fewer members than N',
};

/** @param {Replication | undefined} r */
function replication(r) {
  if (!r) return [badge('plain', 'not known'), ` ${cluster.node} is not ready, or does not answer.`];
  const n = r.underreplicated_partitions;
  if (n === 0) return [badge('good', '0 under-replicated'), ' All data is on all its replicas.'];
  const details = (r.causes ?? []).map((c) => `${CAUSES[c.reason] ?? c.reason} ${list(c.nodes)}`.trim() + (c.partitions < (n ?? 0) ? ` (${number(c.partitions)})` : ''));
  if (r.older) details.push(`the older program on ${list(r.older)} does not report`);
  if (n === null) return [badge('plain', 'not known'), ` Replication: ${details.join('; ')}.`];
  return [badge('warn', `${number(n)} under-replicated`), ` of ${number(r.partitions)} partitions: ${details.join('; ')}.`];
}

/** @param {import('../cluster.js').Member} m */
const row = (m) => [nodeName(m.name), m.keys === undefined ? '–' : number(m.keys),
  m.data_bytes === undefined ? '–' : bytes(m.data_bytes), m.rtt_ms ? duration(m.rtt_ms) : '–'];

/**
 * The card follows the cluster until the signal ends.
 * @param {AbortSignal} signal
 */
export function dataCard(signal) {
  const content = h('div', { id: 'data' });
  follow(() => refresh(content, h('p', {}, replication(cluster.replication)),
    table(['Node', 'Keys#', 'Data#', `Round trip from ${cluster.node}#`], owners().map(row))), signal);
  return card('Data', 'A partition is under-replicated while one of its replicas is down or may lack writes.', content);
}
