// One member in a few words.

import { withQuery } from './api.js';
import { nodeName } from './chart.js';
import { cluster, owners, silent, stale } from './cluster.js';
import { badge, h } from './dom.js';
import { clock } from './format.js';
import { hasSickDisk, isFull, SICKNESSES } from './verdict.js';

/** @typedef {import('./cluster.js').Member} Member */

/**
 * A node's name, which leads to its page.
 * @param {Member} m
 */
export const nodeLink = (m) => h('a', { id: `node-${m.id}`, class: 'to-node', href: withQuery('#/node', { name: m.name }) }, nodeName(m.name));

/** @param {Member} m */
export function stateBadge(m) {
  if (stale() && (m.name !== cluster.node || cluster.barred)) return badge('plain', 'not known');
  if (!owners().includes(m)) return badge('plain', m.state);
  if (silent(m)) return badge('bad', m.silent_since ? `silent since ${clock(m.silent_since)}` : 'silent');
  if (m.sickness?.length) {
    const why = [m.reason, ...m.degraded ?? []].filter(Boolean).join('\n');
    return h('span', { title: why }, badge(hasSickDisk(m) ? 'bad' : 'warn', SICKNESSES[m.sickness[0]] ?? 'sick'));
  }
  if (m.ready === false) return [badge('warn', 'not ready'), h('small', {}, m.reason)];
  if (m.degraded?.length) return h('span', { title: m.degraded.join('\n') }, isFull(m) ? badge('bad', 'disk full') : badge('warn', 'degraded'));
  return badge('good', m.state === 'member' ? 'answers' : m.state);
}
