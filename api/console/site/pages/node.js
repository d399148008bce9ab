// The page of one node.

import { curl, live, reason, request, withQuery } from '../api.js';
import { nodeName } from '../chart.js';
import { cluster, consoleOf, follow, silent } from '../cluster.js';
import { card, command, h, notice, put, refresh, tile } from '../dom.js';
import { eventList, loadEvents } from '../events.js';
import { ago, bytes, clock, count, duration, number, percent, quote } from '../format.js';
import { charts, hasHistory, loadHistories } from '../history.js';
import { nodeLink, stateBadge } from '../member.js';

/** @typedef {import('../cluster.js').Member} Member */

const NEIGHBOURS = 16; // in a larger cluster, the page Nodes leads to the others

/**
 * @param {Member} m
 * @param {import('../cluster.js').Sample} v
 */
function tiles(m, v) {
  return [
    tile('Requests a second', number(v.requests, 1), v.p99_ms ? `p99 ${duration(v.p99_ms)}` : ''),
    tile('Keys', m.keys !== undefined && number(m.keys), m.data_bytes !== undefined && bytes(m.data_bytes)),
    tile('Free disk', bytes(v.disk_free), `of ${bytes(v.disk_total)}`),
    tile('Hints held for others', number(v.hints), '')];
}

/** @param {Member} m */
function facts(m) {
  const code = (/** @type {string | undefined} */ text) => text && h('code', {}, text);
  const offset = m.clock_offset_seconds;
  const own = consoleOf(m);
  /** @type {[string, import('../dom.js').Child][]} */
  const rows = [
    ['Version', m.version],
    ['Started', m.started && `${clock(m.started, true)}, ${ago(m.started)}`],
    ['Clients', own && h('a', { href: own, title: `The console of ${m.name}` }, code(m.addresses?.http))],
    ['Nodes (RPC)', code(m.addresses?.rpc)],
    ['Gossip', code(m.addresses?.gossip)],
    ['Region', m.region],
    ['Zone', m.zone],
    ['Holds', `${count(m.partitions, 'partition')}${cluster.ring ? `, ${percent(m.partitions / cluster.ring.owners.length)} of all keys` : ''}`],
    ['Weight', m.weight],
    ['Login', m.access && (m.access === 'open' ? 'not required' : 'required')],
    ['Round trip', m.rtt_ms && `${duration(m.rtt_ms)} from ${cluster.node}`],
    ['Clock', offset && `at least ${duration(1000 * Math.abs(offset))} ${offset > 0 ? 'ahead of' : 'behind'} ${cluster.node}`],
    ['ID', code(m.id)]];
  return h('dl', { class: 'about' }, rows.filter(([, value]) => value).map(([name, value]) => [h('dt', {}, name), h('dd', {}, value)]));
}

/**
 * Shows the server's judgement in the server's words.
 * @param {string} name
 * @param {import('../api.js').Answer} answer
 */
function stopVerdict(name, answer) {
  if (answer.status === 409) return notice('warn', `No, do not stop ${name}: ${answer.json?.detail}.`);
  if (!answer.json?.may_stop) return notice('plain', `Not known. ${reason(answer)}`);
  /** @type {string[]} */
  const costs = answer.json.costs ?? [];
  return [notice('good', `Yes: ${answer.json.reason}.`), costs.map((cost) => notice('warn', `Cost: ${cost}.`))];
}

/** @type {import('../app.js').Page} */
export async function nodePage(main, query, signal) {
  const name = query.get('name') ?? cluster.node;
  const named = (/** @type {string} */ wanted) => cluster.members.filter((m) => m.name === wanted)
    .sort((a, b) => Number(silent(a)) - Number(silent(b))).slice(0, 1); // a node and its replacement have one name
  const witnesses = () => [...new Set([name, cluster.node])].flatMap(named); // another node has seen this one go and come
  const [head, figures, about] = [h('div', { class: 'stack' }), h('div', { class: 'tiles' }), h('div', { id: 'facts' })];
  const [history, events] = [h('div', { class: 'charts' }), h('div', { class: 'events', tabindex: 0 })];
  const [mayStop, mayStopPath] = [h('div', { id: 'may-stop', class: 'stack' }), `cluster/may-stop/${encodeURIComponent(name)}`];
  const details = h('div', { class: 'stack' }, cluster.whole && figures,
    cluster.whole && card('May I stop this node?', '', mayStop, command(`dunlin may-stop ${quote(name)} --wait`)),
    cluster.whole && card('The last hour', '', history, command(curl(withQuery('cluster/history', { node: name })))),
    h('div', { class: cluster.whole ? 'split' : 'stack' },
      card('About', '', about, command(curl(cluster.whole ? 'cluster/overview' : 'cluster/members'))),
      cluster.whole && card('Last events', `What ${name} has seen since its start, and what concerns it.`,
        events, command(curl(withQuery('cluster/events', { node: name }))))));
  put(main, head, details);
  follow(() => {
    const [m] = named(name);
    details.hidden = !m;
    if (!m) return refresh(head, notice('plain', `${cluster.node || 'This page'} knows no node called ${name}.`));
    const others = cluster.members.length <= NEIGHBOURS && cluster.members.filter((other) => other !== m);
    refresh(head, h('div', { class: 'title' }, h('h2', {}, nodeName(name)), stateBadge(m), h('span', { class: 'legend' }, others && others.map(nodeLink))),
      m.degraded?.map((line) => notice('warn', line)));
    refresh(figures, m.vitals && tiles(m, m.vitals));
    return refresh(about, facts(m));
  }, signal);
  if (!cluster.whole) return;
  live(3000, async () => { // the page does not wait for this answer, which a frozen member delays
    if (named(name).length) refresh(mayStop, stopVerdict(name, await request(mayStopPath, { signal, limit: 5000 })));
  }, signal);
  await live(5000, async () => {
    await Promise.all([loadHistories(named(name), signal), loadEvents(witnesses(), signal)]);
    refresh(history, named(name).some(hasHistory) ? charts(named(name))
      : h('p', { class: 'note' }, `The charts appear when ${name} answers. A restart clears them.`));
    refresh(events, eventList(witnesses(), name));
  }, signal);
}
