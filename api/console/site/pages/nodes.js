import { curl, every, request, withQuery } from '../api.js';
import { lines, nodeName } from '../chart.js';
import { cluster, follow, owners, regional, silent } from '../cluster.js';
import { badge, card, command, h, put, refresh, table } from '../dom.js';
import { bytes, clock, duration, number } from '../format.js';
import { regionTable } from '../regions.js';
import { drawRing } from '../ring.js';
import { isFull } from '../verdict.js';
import { dataCard } from './data.js';

/** @typedef {import('../cluster.js').Member} Member */
/** @typedef {import('../cluster.js').Sample} Sample */

const CHARTED = 6; // members in the charts at first
const HOUR = 3600 * 1000;
const STEP = 10 * 1000;

/** @type {{field: Exclude<keyof Sample, 'time'>, title: string, metric: string, unit?: number, format: (v: number) => string}[]} */
const FIGURES = [
  { field: 'requests', title: 'Requests a second', metric: 'dunlin_http_requests_total', format: (v) => number(v, v < 10 ? 1 : 0) },
  { field: 'p99_ms', title: '99 % are answered within', metric: 'dunlin_http_request_seconds', format: duration },
  { field: 'errors', title: 'Errors (5xx) a second', metric: 'dunlin_http_requests_total', format: (v) => number(v, 1) },
  { field: 'hints', title: 'Hints held for others', metric: 'dunlin_storage_hints', format: number },
  { field: 'disk_free', title: 'Free disk', metric: 'dunlin_storage_free_bytes', unit: 2 ** 30, format: bytes },
];

/** @param {Member} m */
function state(m) {
  if (!owners().includes(m)) return badge('plain', m.state);
  if (silent(m)) return badge('bad', m.silent_since ? `silent since ${clock(m.silent_since)}` : 'silent');
  if (m.ready === false) return [badge('warn', 'not ready'), h('small', {}, m.reason)];
  if (m.degraded?.length) return h('span', { title: m.degraded.join('\n') }, isFull(m) ? badge('bad', 'disk full') : badge('warn', 'degraded'));
  return badge('good', m.state === 'member' ? 'answers' : m.state);
}

/**
 * Marks a figure that stands out.
 * @param {string} text
 * @param {boolean} high
 */
const marked = (text, high) => (high ? h('b', { class: 'high', title: 'Higher than it should be' }, text) : text);

/**
 * @param {Set<string>} charted
 * @param {() => unknown} changed
 */
function memberTable(charted, changed) {
  if (!cluster.whole) return table(['Node', 'State'], cluster.members.map((m) => [nodeName(m.name), state(m)]));
  const p99s = cluster.members.flatMap((m) => m.vitals?.p99_ms || []).sort((a, b) => a - b);
  const usual = p99s[(p99s.length - 1) >> 1];
  const row = (/** @type {Member} */ m) => {
    const v = m.vitals;
    const toggle = () => { if (!charted.delete(m.name)) charted.add(m.name); changed(); };
    return [
      h('label', { class: 'pick' }, h('input', { type: 'checkbox', id: `chart-${m.id}`, title: 'Show in the charts', checked: charted.has(m.name), change: toggle }),
        nodeName(m.name), (m.region || m.zone) && h('small', {}, [m.region, m.zone].filter(Boolean).join(' · '))),
      state(m),
      ...(v ? [number(v.requests, 1), v.p99_ms ? marked(duration(v.p99_ms), v.p99_ms > 10 && v.p99_ms > 3 * usual) : '–',
        marked(number(v.errors, 1), v.errors > 0), bytes(v.disk_free), number(v.hints)] : Array(5).fill('–')),
      m.started ? clock(m.started) : '–'];
  };
  const trouble = (/** @type {Member} */ m) => Number(silent(m) || m.ready === false || Boolean(m.degraded?.length));
  const sorted = cluster.members.length > 12 ? [...cluster.members].sort((a, b) => trouble(b) - trouble(a)) : cluster.members;
  return table(['Node', 'State', 'Req/s#', 'p99#', 'Errors/s#', 'Free disk#', 'Hints#', 'Started#'], sorted.map(row));
}

/** @param {{node: string, samples: Sample[]}[]} histories */
function charts(histories) {
  const times = histories.flatMap((x) => [x.samples[0], x.samples[x.samples.length - 1]]).filter(Boolean).map((s) => Date.parse(s.time));
  const to = times.length ? Math.max(...times) : Date.now();
  const span = [HOUR / 30, HOUR / 12, HOUR / 4].find((ms) => to - ms <= Math.min(...times)) ?? HOUR; // a young cluster has no hour yet
  return FIGURES.map(({ field, title, metric, unit = 1, format }) => h('figure', {},
    h('figcaption', {}, title, h('small', {}, metric)),
    lines(histories.map(({ node, samples }) => ({
      name: node,
      points: samples.map((s) => /** @type {[number, number]} */ ([Date.parse(s.time), s[field]])).filter(([t]) => t >= to - span),
    })), { from: to - span, to, step: STEP, unit, format })));
}

/** @type {import('../app.js').Page} */
export async function nodesPage(main, _query, signal) {
  const charted = new Set(owners().slice(0, CHARTED).map((m) => m.name));
  const [ring, members, legend, history] = [h('div', { class: 'centre' }), h('div', { class: 'members' }), h('span', { class: 'legend' }), h('div', { class: 'charts' })];
  const regions = h('div', { id: 'regions' });
  /** @type {Map<string, {node: string, samples: Sample[]}>} The last hour of a node stays while the node is silent. */
  const known = new Map();
  const load = async () => {
    await Promise.all(owners().filter((m) => charted.has(m.name) && m.vitals).map(async ({ name }) => {
      const answer = await request(withQuery('cluster/history', { node: name }), { signal });
      if (answer.ok) known.set(name, answer.json);
    }));
    const shown = [...charted].flatMap((name) => known.get(name) ?? []);
    refresh(legend, shown.map((x) => nodeName(x.node)));
    refresh(history, charts(shown));
  };
  put(main, h('div', { class: 'split' },
    card('Ring', `An arc is a member, with the share of all keys that it holds. ${regional() ? 'Each region has an inner band, which' : 'The inner band'} is the hash space.`,
      ring, cluster.whole && command(curl('cluster/ring'))),
    h('div', { class: 'stack' }, regions,
      card('Members', cluster.whole ? 'Requests for keys in the last ten seconds.' : 'Your token may not read the members’ reports.',
        members, command(curl(cluster.whole ? 'cluster/overview' : 'cluster/members'))),
      cluster.whole && dataCard(signal),
      cluster.whole && card('The last hour', legend, history, command(curl(withQuery('cluster/history', { node: cluster.node })))))));
  follow(() => {
    refresh(ring, drawRing());
    refresh(regions, cluster.regions.length > 0
      && card('Regions', `A region holds every write of ${cluster.region} that is older than its lag. Up to 30 s is normal.`, regionTable()));
    refresh(members, memberTable(charted, load));
  }, signal);
  if (cluster.whole) await new Promise((loaded) => { every(STEP / 2, () => load().then(loaded), signal); });
}
