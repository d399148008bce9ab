// What each replica holds of a key, from an answer of /cluster/explain.

import { nodeName } from '../chart.js';
import { cluster, regional, regionOf, silent } from '../cluster.js';
import { badge, h, notice, table } from '../dom.js';
import { bytes, clock, count, list } from '../format.js';

/** @typedef {{found: boolean, damaged?: boolean, deleted: boolean, digest?: string, size: number, siblings?: {modified: string, expires?: string, deleted: boolean}[]}} Copy */
/** @typedef {{node: string, role: string, copy?: Copy, hint?: Copy}} Replica */

/**
 * The primaries, and the nodes that hold a hint. A node that has fallen silent since the answer has no copy.
 * @param {{replicas: Replica[]}} explained
 * @returns {Replica[]}
 */
export function holders({ replicas }) {
  const quiet = new Set(cluster.members.filter(silent).map((m) => m.name));
  return replicas.filter((r) => r.role === 'primary' || r.hint?.found)
    .map((r) => ({ node: r.node, role: r.role, copy: quiet.has(r.node) ? undefined : r.role === 'primary' ? r.copy : r.hint }))
    .sort((a, b) => regionOf(a.node).localeCompare(regionOf(b.node)));
}

/** @param {Replica[]} all */
function agreement(all) {
  const primaries = all.filter((r) => r.role === 'primary');
  const heard = primaries.filter((r) => r.copy);
  const quiet = primaries.filter((r) => !r.copy).map((r) => r.node).sort();
  const differ = heard.some((r) => r.copy?.damaged || r.copy?.digest !== heard[0].copy?.digest);
  if (quiet.length) {
    const rest = heard.length > 1 ? `The other ${heard.length} replicas ${differ ? 'differ' : 'agree'}.` : heard.length ? `Only ${heard[0].node} is left.` : '';
    return notice(heard.length > quiet.length ? 'warn' : 'bad', `${list(quiet)} ${quiet.length > 1 ? 'do' : 'does'} not answer. ${rest}`);
  }
  if (differ) return notice('warn', 'The replicas differ. Reads and anti-entropy repair them.');
  if (primaries.length < all.length) return notice('plain', 'The primaries agree, but a hint still waits for delivery.');
  return notice('good', heard.length > 1 ? 'All replicas agree.' : 'The only replica answers.');
}

/**
 * @param {Copy | undefined} copy
 * @param {boolean} opaque
 * @param {number} now
 */
function holding(copy, opaque, now) {
  if (!copy) return [badge('bad', 'no answer'), ''];
  if (copy.damaged) return [badge('bad', 'damaged'), ''];
  if (!copy.found || !copy.siblings) return ['nothing', ''];
  const live = copy.siblings.filter((s) => !s.deleted && !(s.expires && Date.parse(s.expires) <= now));
  const last = Math.max(...copy.siblings.map((s) => Date.parse(s.modified)));
  const what = copy.deleted ? 'a tombstone' : opaque ? 'a record' : live.length ? count(live.length, 'value') : 'an expired value';
  return [[what, h('small', {}, !copy.deleted && `${bytes(copy.size)} · `, clock(last))], h('code', {}, copy.digest?.slice(0, 8))];
}

/**
 * @param {Replica[]} all  from holders
 * @param {boolean} opaque  The replicas of a strong or typed key hold records, whose number and size are not those of its values.
 * @param {number} now  by the node's clock
 */
export function drawReplicas(all, opaque, now) {
  const region = (/** @type {number} */ i) => {
    const name = regionOf(all[i].node);
    return regional() ? [(!i || name !== regionOf(all[i - 1].node)) && h('b', {}, name)] : [];
  };
  return [agreement(all), table([...(regional() ? ['Region'] : []), 'Node', 'Holds', 'Digest'], all.map((r, i) =>
    [...region(i), [nodeName(r.node), h('small', {}, r.role === 'primary' ? 'primary' : 'has a hint')], ...holding(r.copy, opaque, now)]))];
}
