// The first page: the ring, the members, their last hour and the last events.

import { curl, live, withQuery } from '../api.js';
import { nodeName } from '../chart.js';
import { cluster, follow, owners, regional, silent, stale } from '../cluster.js';
import { card, command, h, put, refresh, table, tile } from '../dom.js';
import { eventList, loadEvents } from '../events.js';
import { ago, bytes, clock, duration, number } from '../format.js';
import { healingCard } from '../healing.js';
import { charts, hasHistory, loadHistories } from '../history.js';
import { nodeLink, stateBadge } from '../member.js';
import { regionTable } from '../regions.js';
import { drawRing } from '../ring.js';
import { dataCard } from './data.js';

/** @typedef {import('../cluster.js').Member} Member */

const CHARTED = 6; // members in the charts at first

/**
 * Marks a figure that stands out.
 * @param {string} text
 * @param {boolean} high
 */
const marked = (text, high) => (high ? h('b', { class: 'high', title: 'Higher than it should be' }, text) : text);

/**
 * @param {Member[]} charted
 * @param {(m: Member) => unknown} toggle
 */
function memberTable(charted, toggle) {
  if (!cluster.whole) return table(['Node', 'State'], cluster.members.map((m) => [nodeLink(m), stateBadge(m)]));
  const p99s = cluster.members.flatMap((m) => m.vitals?.p99_ms || []).sort((a, b) => a - b);
  const usual = p99s[(p99s.length - 1) >> 1];
  const row = (/** @type {Member} */ m) => {
    const v = m.vitals;
    return [
      h('span', { class: 'pick' },
        h('input', { type: 'checkbox', id: `chart-${m.id}`, title: `Show ${m.name} in the charts and events`, checked: charted.includes(m), change: () => toggle(m) }),
        nodeLink(m), (m.region || m.zone) && h('small', {}, [m.region, m.zone].filter(Boolean).join(' · '))),
      stateBadge(m),
      ...(v ? [number(v.requests, 1), v.p99_ms ? marked(duration(v.p99_ms), v.p99_ms > 10 && v.p99_ms > 3 * usual) : '–',
        marked(number(v.errors, 1), v.errors > 0), bytes(v.disk_free), number(v.hints)] : Array(5).fill('–')),
      m.started ? clock(m.started) : '–'];
  };
  const trouble = (/** @type {Member} */ m) => Number(silent(m) || m.ready === false || Boolean(m.degraded?.length));
  const sorted = cluster.members.length > 12 ? [...cluster.members].sort((a, b) => trouble(b) - trouble(a)) : cluster.members;
  return table(['Node', 'State', 'Req/s#', 'p99#', 'Errors/s#', 'Free disk#', 'Hints#', 'Started#'], sorted.map(row));
}

function tiles() {
  const all = owners();
  const reports = stale() ? [] : all.flatMap(({ name, vitals }) => (vitals ? { name, ...vitals } : []));
  const sum = (/** @type {'requests' | 'errors'} */ field) => reports.reduce((total, v) => total + v[field], 0);
  const [fullest] = [...reports].sort((a, b) => a.disk_free - b.disk_free);
  const backup = cluster.lastBackup;
  return [
    tile('Members', !stale() && `${all.filter((m) => !silent(m)).length} of ${all.length}`, !stale() && 'answer'),
    tile('Requests a second', fullest && number(sum('requests'), 1), fullest && (sum('errors') ? `${number(sum('errors'), 1)} of them fail` : 'none fails')),
    tile('Least free disk', fullest && bytes(fullest.disk_free), fullest && `on ${fullest.name}`),
    backup ? tile('Last good backup', ago(backup), `began ${clock(backup)}`)
      : tile('Last good backup', !stale() && 'none', !stale() && ['run ', h('code', {}, 'dunlin backup')])];
}

/** @type {import('../app.js').Page} */
export async function nodesPage(main, _query, signal) {
  /** @type {Map<string, boolean>} What the user has ticked, by name. */
  const picked = new Map();
  const charted = () => owners().filter((m, i) => picked.get(m.name) ?? i < CHARTED);
  const [ring, members, figures] = [h('div', { class: 'centre' }), h('div', { class: 'members' }), h('div', { class: 'tiles' })];
  const [legend, history, events] = [h('span', { class: 'legend' }), h('div', { class: 'charts' }), h('div', { class: 'events', tabindex: 0 })];
  const [regions, healed] = [h('div', { id: 'regions' }), h('div', { id: 'healed' })];
  const load = async () => {
    await Promise.all([loadHistories(charted(), signal), loadEvents(charted(), signal)]);
    refresh(legend, charted().filter(hasHistory).map((m) => nodeName(m.name)));
    refresh(history, charts(charted()));
    refresh(events, eventList(charted()));
  };
  const toggle = (/** @type {Member} */ { name }) => {
    picked.set(name, !charted().some((m) => m.name === name));
    return load();
  };
  const ofNode = (/** @type {string} */ path) => command(curl(withQuery(path, { node: cluster.node })));
  put(main, h('div', { class: 'split' },
    h('div', { class: 'pillar' },
      card('Ring', `An arc is a member, with the share of all keys that it holds. ${regional() ? 'Each region has an inner band, which' : 'The inner band'} is the hash space.`,
        ring, cluster.whole && command(curl('cluster/ring'))),
      regions),
    h('div', { class: 'pillar' }, cluster.whole && figures,
      card('Members', cluster.whole ? 'Requests for keys in the last ten seconds. A name leads to the node’s page.' : 'Your token may not read the members’ reports.',
        members, command(curl(cluster.whole ? 'cluster/overview' : 'cluster/members'))),
      healed)),
  cluster.whole && [
    card('The last hour', legend, history, ofNode('cluster/history')),
    h('div', { class: 'split' }, dataCard(signal),
      card('Last events', 'What the ticked members have seen since their start.', events, ofNode('cluster/events')))]);
  follow(() => {
    refresh(ring, drawRing());
    refresh(healed, healingCard());
    refresh(figures, tiles());
    refresh(regions, cluster.regions.length > 0
      && card('Regions', `A region holds every write of ${cluster.region} that is older than its lag. Up to 30 s is normal.`, regionTable()));
    refresh(members, memberTable(charted(), toggle));
  }, signal);
  if (cluster.whole) await live(5000, load, signal);
}
