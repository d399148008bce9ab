// The last hour of the members, as charts.

import { request, withQuery } from './api.js';
import { lines } from './chart.js';
import { silent } from './cluster.js';
import { h } from './dom.js';
import { bytes, duration, number } from './format.js';

/** @typedef {import('./cluster.js').Member} Member */
/** @typedef {import('./cluster.js').Sample} Sample */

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

/** @type {Map<string, Sample[]>} The last hour of a node stays while the node is silent. */
const known = new Map();

/**
 * Asks those of the members that answer.
 * @param {Member[]} members
 * @param {AbortSignal} signal
 */
export const loadHistories = (members, signal) => Promise.all(members.filter((m) => m.vitals && !silent(m)).map(async ({ name }) => {
  const answer = await request(withQuery('cluster/history', { node: name }), { signal, limit: 6000 });
  if (answer.json?.samples) known.set(name, answer.json.samples);
}));

/** @param {Member} m */
export const hasHistory = (m) => known.has(m.name);

/** @param {Member[]} members */
export function charts(members) {
  const histories = members.map(({ name }) => ({ name, samples: known.get(name) ?? [] }));
  const times = histories.flatMap((x) => [x.samples[0], x.samples[x.samples.length - 1]]).filter(Boolean).map((s) => Date.parse(s.time));
  const to = times.length ? Math.max(...times) : Date.now();
  const span = [HOUR / 30, HOUR / 12, HOUR / 4].find((ms) => to - ms <= Math.min(...times)) ?? HOUR; // a young cluster has no hour yet
  return FIGURES.map(({ field, title, metric, unit = 1, format }) => h('figure', {},
    h('figcaption', {}, title, h('small', {}, metric)),
    lines(histories.map(({ name, samples }) => ({
      name,
      points: samples.map((s) => /** @type {[number, number]} */ ([Date.parse(s.time), s[field]])).filter(([t]) => t >= to - span),
    })), { from: to - span, to, step: STEP, unit, format })));
}
