// The heaviest buckets, keys and clients of the last minute, and the slow requests.

import { curl, live, reason, request, withQuery } from '../api.js';
import { nodeName } from '../chart.js';
import { cluster } from '../cluster.js';
import { badge, card, command, field, form, h, notice, put, refresh, select, table } from '../dom.js';
import { bytes, clock, count, duration, list, number, percent } from '../format.js';
import { fromAnswer, nameOf, withNames } from '../keys/names.js';

/** @typedef {{bucket?: string, key?: string, key_encoding?: string, client?: string}} Name */
/** @typedef {{weight: number, requests: number, bytes_in: number, bytes_out: number, refused: number}} Counts */
/**
 * @typedef {Name & {time: string, node: string, method: string, route: string, status: number, took_ms: number, queued_ms: number}} Slow
 */

const allNodes = 'all nodes';

/** @param {Name} name */
function link({ bucket, key, key_encoding: encoding }) {
  if (!key) return bucket && h('a', { class: 'key', href: withNames('#/buckets', { bucket }) }, bucket);
  const raw = fromAnswer(key, encoding);
  return h('a', { class: 'key', href: withNames('#/key', { bucket, key: raw }) }, `${bucket}/`, h('bdi', {}, nameOf(raw)));
}

/**
 * @param {string} title
 * @param {(Name & Counts)[]} entries
 * @param {Counts} total
 */
function ranking(title, entries, total) {
  if (!entries.length) return h('p', { class: 'note' }, 'None in the last minute.');
  return table([title, 'Share#', '', 'Weight#', 'Requests#', 'In#', 'Out#', 'Refused#'], entries.map((e) => [
    e.client ?? link(e), percent(e.weight / total.weight),
    h('div', { class: 'track c0' }, h('span', { class: 'bar', '--size': e.weight / total.weight })),
    number(e.weight), number(e.requests), bytes(e.bytes_in), bytes(e.bytes_out), e.refused && badge('warn', number(e.refused))]));
}

/** @param {Slow[]} requests */
function slowTable(requests) {
  if (!requests.length) return h('p', { class: 'note' }, 'No request took over a second.');
  return table(['Request', 'Client', 'Node', 'Ended#', 'Took#', 'Queued#', 'Status#'], requests.map((s) => [
    [`${s.method} ${s.route.split('{')[0]}`, link(s)], s.client, nodeName(s.node), clock(s.time, true),
    duration(s.took_ms), duration(s.queued_ms), s.status >= 499 ? badge('bad', s.status) : s.status]));
}

/** @param {{nodes: string[], missing: {node: string, reason: string}[], total: Counts}} top */
const summary = ({ nodes, missing, total }) => [
  nodes.length > 0 && h('p', {}, `${count(total.requests, 'request')} on ${list(nodes)}; ${number(total.refused)} refused.`),
  ...missing.map((m) => notice('warn', `${m.node} is missing: ${m.reason}.`))];

/** @type {import('../app.js').Page} */
export async function topPage(main, query, signal) {
  const chosen = query.get('node') ?? '';
  const limit = query.get('rows') === '100' ? 100 : 10;
  const path = withQuery('cluster/top', { node: chosen });
  const node = select({ id: 'node' }, [allNodes, ...cluster.members.map((m) => m.name)], chosen);
  const rows = select({ id: 'rows' }, ['10', '100'], String(limit));
  const show = () => { location.hash = withQuery('#/top', { node: node.value === allNodes ? '' : node.value, rows: rows.value }); };
  const [state, buckets, keys, clients, slow] = ['state', 'buckets', 'keys', 'clients', 'slow'].map((id) => h('div', { id: `top-${id}` }));
  const tables = h('div', { class: 'stack rankings', hidden: true },
    card('Buckets', '', buckets), card('Keys', '', keys), card('Clients', '', clients),
    card('Slow requests', 'The last requests that took over a second. Queued is the wait for admission.', slow));
  put(main, card('The load of the last minute',
    'A request or a line of a batch weighs 1, and a page of keys or changes 16. Each 16 KiB in or out adds 1.',
    form(show, field('Requests sent to', node), field('Rows', rows), h('button', { id: 'show' }, 'Show')),
    state, command(curl(path))), tables);
  await live(2000, async () => {
    const answer = await request(path, { signal, limit: 10000 });
    const top = answer.ok && answer.json;
    refresh(state, top ? summary(top) : notice('bad', reason(answer)));
    tables.hidden = !top || !top.nodes.length;
    if (tables.hidden) return;
    refresh(buckets, ranking('Bucket', top.buckets.slice(0, limit), top.total));
    refresh(keys, ranking('Key', top.keys.slice(0, limit), top.total));
    refresh(clients, ranking('User or address', top.clients.slice(0, limit), top.total));
    refresh(slow, slowTable(top.slow.slice(0, limit)));
  }, signal);
}
